package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
)

// The scopes of routes, as access tokens carry them. Open routes have none.
const (
	ScopeAppend = access.Append
	ScopeRead   = access.Read
	ScopeAdmin  = access.Admin
	ScopeOpen   = ""
)

// Route is one method of a path, and who may use it.
type Route struct {
	// Method; GET answers HEAD, too.
	Method string
	// Pattern of http.ServeMux, without the method.
	Pattern string
	// Scope that a caller needs; empty: nobody is asked.
	Scope string
}

// String is the route as http.ServeMux and Deps.Wrap have it: "GET /healthz".
func (r Route) String() string { return r.Method + " " + r.Pattern }

// Routes are all routes that a Handler may have: the mux is built from this table, and
// the OpenAPI document is held against it. Those of explain, metrics and logs are there
// if their dependency is.
func Routes() []Route {
	table := (&server{Deps: Deps{Broker: broker.Parts{}.New(broker.RoleWriter, broker.Options{})}}).table()
	out := make([]Route, len(table))
	for i := range table {
		out[i] = table[i].Route
	}
	return out
}

// route is a Route with what answers it.
type route struct {
	Route
	// query are the parameters that it knows: any other, or one twice, is refused. nil: its
	// handler is another package's, and judges them itself.
	query []string
	// gives is the type of its answer; empty: it judges Accept itself.
	gives string
	serve http.Handler
	// off says that this process does not have it: its path is a stranger's.
	off bool
	// kind is how it treats a limited token. The table must declare it.
	kind broker.Kind
	// body is zero for a route that takes at most a small document.
	body bodyRule
}

// The patterns that are named more than once.
const (
	streamPattern    = "/v1/streams/{stream}"
	rowsPattern      = streamPattern + "/rows"
	cursorPattern    = streamPattern + "/cursors/{name}"
	retentionPattern = "/v1/retention"
	shardPattern     = "/v1/shards/{shard}"
	consumerPattern  = shardPattern + "/consumers/{name}"
	logsPattern      = "/v1/logs"
)

// table is the routes of this server, in the order of the documents.
func (s *server) table() []route {
	unary := func(method, pattern, scope string, serve http.HandlerFunc, query ...string) route {
		return route{Route: Route{method, pattern, scope}, serve: s.unary(serve), query: append([]string{}, query...), gives: jsonType}
	}
	appends := func(pattern string, serve http.HandlerFunc, query ...string) route {
		return route{Route: Route{"POST", pattern, ScopeAppend}, serve: s.appends(serve), query: query, gives: jsonType, body: appendedRows}
	}
	rows := func(method, pattern string, serve http.HandlerFunc, query ...string) route {
		return route{Route: Route{method, pattern, ScopeRead}, serve: serve, query: query}
	}
	onShard := func(method, pattern, scope string, serve ofShard, query ...string) route {
		return unary(method, pattern, scope, s.onShard(serve), append(query, "epoch")...)
	}
	managed := func(r route) route { return off(r, !s.Broker.ManagesStreams()) }
	return s.without([]route{
		named(appends(rowsPattern, s.append, "ack", "confirm", "producer", "sequence", "if_last", "format", "time_field", "txn")),
		named(appends("/v1/rows", s.appendMany, "ack", "confirm", "key_field", "default_stream", "strict", "format", "time_field", "txn")),
		named(appends(streamPattern+"/confirm", replying(s, s.confirm), "token", "ack")),
		named(rows("GET", rowsPattern, s.read, "from", "after", "to", "since", "until", "tail", "format", "limit", "follow", "offset", "from_offset", "contains", "severity", "where", "all", "any", "paged", "published")),
		filtered(rows("GET", "/v1/rows", s.rowsByPrefix, "prefix", "since", "until", "format", "limit", "published", "shard", "from", "follow", "tail", "after", "wait", "contains", "severity", "where", "all", "any")),
		withBody(MaxBodyBytes, filtered(route{Route: Route{"POST", exportsPattern, ScopeRead}, serve: s.reading(s.export), query: []string{}, off: s.Export == nil})),
		named(unary("POST", streamPattern+"/trim", ScopeAdmin, replying(s, s.trim), "if_last", "force", "purge", "reference")),
		named(unary("DELETE", streamPattern, ScopeAdmin, replying(s, s.remove), "purge", "reference", "if_last", "force")),
		filtered(giving(ndjsonType, unary("GET", "/v1/streams", ScopeRead, s.list, "prefix", "after", "limit", "live", "details", "cursors", "published"))),
		filtered(managed(unary("DELETE", "/v1/streams", ScopeAdmin, replying(s, s.removePrefix), "prefix", "dry_run", "purge", "reference", "force", "owned"))),
		withBody(maxEraseBodyBytes, filtered(managed(route{Route: Route{"POST", "/v1/erasures", ScopeAdmin}, serve: s.reading(s.erase), query: []string{}, gives: jsonType}))),
		withBody(maxPurgeQueryBytes, named(managed(unary("POST", "/v1/purges", ScopeRead, replying(s, s.findPurges))))),
		filtered(unary("GET", "/v1/receipts", access.AnyScope, replying(s, s.listReceipts), "state", "reference", "after", "limit")),
		named(unary("GET", "/v1/receipts/{id}", access.AnyScope, replying(s, s.getReceipt))),
		filtered(managed(unary("GET", retentionPattern, ScopeRead, replying(s, s.listRules)))),
		filtered(managed(unary("PUT", retentionPattern, ScopeAdmin, replying(s, s.changeRule), "prefix", "age", "idle", "dry_run"))),
		filtered(managed(unary("DELETE", retentionPattern, ScopeAdmin, replying(s, s.changeRule), "prefix", "dry_run"))),
		filtered(managed(unary("GET", protectedPattern, ScopeRead, replying(s, s.listProtected)))),
		filtered(managed(unary("PUT", protectedPattern, ScopeAdmin, replying(s, s.changeProtection), "prefix"))),
		filtered(managed(unary("DELETE", protectedPattern, ScopeAdmin, replying(s, s.changeProtection), "prefix"))),
		filtered(managed(unary("GET", "/v1/cursors", ScopeRead, replying(s, s.listCursors), "stream", "after", "limit", "estimate"))),
		filtered(managed(unary("GET", "/v1/groups", ScopeRead, replying(s, s.listGroups), "group", "topic", "estimate", "stream", "after", "limit"))),
		filtered(managed(unary("GET", "/v1/lag", ScopeRead, replying(s, s.showLag), "group", "topic"))),
		named(managed(rows("POST", cursorPattern+"/pull", s.pulling(s.pullCursor), "limit", "after", "wait"))),
		named(managed(unary("POST", cursorPattern+"/ack", ScopeRead, replying(s, s.ackCursor)))),
		named(managed(unary("PUT", cursorPattern, ScopeAdmin, replying(s, s.resetCursor), "to"))),
		named(managed(unary("DELETE", cursorPattern, ScopeAdmin, replying(s, s.removeCursor)))),
		s.onPrefixCursor(rows("POST", prefixCursorPattern+"/pull", s.pullPrefix, "member", "limit", "wait", "skip_expired")),
		withBody(maxReceiptBody, s.onPrefixCursor(unary("POST", prefixCursorPattern+"/ack", ScopeRead, replying(s, s.ackPrefix), "member"))),
		s.onPrefixCursor(unary("POST", prefixCursorPattern+"/heartbeat", ScopeRead, replying(s, s.heartbeatPrefix), "member")),
		s.onPrefixCursor(unary("POST", prefixCursorPattern+"/leave", ScopeRead, replying(s, s.leavePrefix), "member")),
		s.onPrefixCursor(unary("PUT", prefixCursorPattern, ScopeAdmin, replying(s, s.resetPrefixCursor), "to")),
		s.onPrefixCursor(unary("DELETE", prefixCursorPattern, ScopeAdmin, replying(s, s.removePrefixCursor))),
		filtered(managed(unary("GET", "/v1/topics", ScopeRead, replying(s, s.listTopics)))),
		named(managed(unary("GET", topicPattern, ScopeRead, replying(s, s.describeTopic), "first", "limit"))),
		named(managed(unary("PUT", topicPattern, ScopeAppend, replying(s, s.createTopic), "partitions", "retention", "max_message_bytes", "configs"))),
		named(managed(unary("POST", topicPattern, ScopeAdmin, replying(s, s.alterTopic), "partitions", "configs", "reset"))),
		named(managed(unary("DELETE", topicPattern, ScopeAdmin, replying(s, s.deleteTopic), "purge", "reference"))),
		filtered(managed(unary("GET", "/v1/groups/list", ScopeRead, replying(s, s.listAllGroups), "after", "limit"))),
		named(managed(unary("GET", groupPattern, ScopeRead, replying(s, s.describeGroup), "name"))),
		named(managed(unary("POST", groupPattern, ScopeAdmin, replying(s, s.resetGroup), "name", "to", "topics", "create", "dry_run"))),
		named(managed(unary("DELETE", groupPattern, ScopeAdmin, replying(s, s.deleteGroup), "name"))),
		global(managed(unary("GET", "/v1/transactions", ScopeRead, replying(s, s.listTransactions), "id"))),
		global(managed(unary("DELETE", "/v1/transactions", ScopeAdmin, replying(s, s.abortTransaction), "id", "number"))),
		global(managed(unary("GET", "/v1/users", ScopeAdmin, replying(s, s.listUsers)))),
		global(unary("GET", "/v1/entry", ScopeRead, replying(s, s.kafkaEntry))),
		global(unary("GET", "/v1/limited", ScopeRead, replying(s, s.limitedCallers))),
		global(unary("GET", "/v1/shards", ScopeRead, replying(s, s.served))),
		global(rows("GET", shardPattern+"/rows", s.onShard(s.shardRows), "from", "after", "to", "since", "until", "format", "limit", "follow", "epoch", "published", "contains", "severity", "where", "all", "any")),
		global(onShard("GET", shardPattern+"/consumers", ScopeRead, s.listConsumers)),
		global(onShard("GET", consumerPattern, ScopeRead, s.getConsumer)),
		global(onShard("PUT", consumerPattern, ScopeRead, s.putConsumer, "after")),
		global(onShard("DELETE", consumerPattern, ScopeAdmin, s.deleteConsumer)),
		global(onShard("POST", consumerPattern+"/ack", ScopeRead, s.ackConsumer)),
		global(rows("POST", consumerPattern+"/pull", s.pulling(s.onShard(s.pull)), "limit", "epoch", "wait")),
		filtered(unary("POST", "/v1/flush", ScopeAdmin, s.flush)),
		global(off(unary("GET", "/v1/status", ScopeRead, replying(s, s.status), "objects", "writers", "probe", "partial"), !s.Broker.Inspects())),
		global(off(unary("GET", "/v1/explain", ScopeRead, replying(s, s.explain), "key", "stream", "pos", "read"), !s.Broker.Inspects())),
		global(inventoryRoute(s, "/v1/events", s.events, "before", "limit")),
		filtered(unary("GET", "/v1/deletes", ScopeRead, replying(s, s.listDeletes), "stream", "prefix", "before", "limit")),
		global(inventoryRoute(s, "/v1/storage", s.storage)),
		filtered(unary("GET", "/v1/usage", ScopeRead, replying(s, s.usage), "prefix", "depth", "limit")),
		global(unary("GET", "/v1/requests", ScopeRead, replying(s, s.requests))),
		global(inventoryRoute(s, "/v1/activity", s.activity)),
		global(inventoryRoute(s, "/v1/objects", s.objects, "after", "limit")),
		named(route{Route: Route{"POST", logsPattern, ScopeAppend}, serve: s.appends(s.refuseLogsAck(s.logs)), off: s.Logs == nil, body: appendedRows}),
		filtered(unary("GET", "/v1/openapi.json", ScopeRead, document(jsonType, openAPIJSON))),
		filtered(giving(yamlType, unary("GET", "/v1/openapi.yaml", ScopeRead, document(yamlType, openAPIYAML)))),
		// Probes and scrapes are answered under any load: a busy process is not a dead one.
		global(route{Route: Route{"GET", "/metrics", ScopeRead}, serve: s.Metrics, off: s.Metrics == nil}),
		{Route: Route{"GET", "/healthz", ScopeOpen}, serve: http.HandlerFunc(s.alive)},
		{Route: Route{"GET", "/readyz", ScopeOpen}, serve: http.HandlerFunc(s.ready)},
	})
}

func off(r route, off bool) route {
	r.off = off
	return r
}

func giving(kind string, r route) route {
	r.gives = kind
	return r
}

// mux serves the table. A path that has other methods says which.
func (s *server) mux() *http.ServeMux {
	mux := http.NewServeMux()
	methods := map[string][]string{}
	for _, r := range s.table() {
		if r.off {
			continue
		}
		mux.Handle(r.String(), s.around(r))
		methods[r.Pattern] = append(methods[r.Pattern], r.Method)
		if r.Method == http.MethodGet {
			methods[r.Pattern] = append(methods[r.Pattern], http.MethodHead)
		}
	}
	for pattern, allow := range methods {
		slices.Sort(allow)
		mux.HandleFunc(pattern, only(strings.Join(allow, ", ")))
	}
	mux.HandleFunc("/", s.stray)
	return mux
}

// around puts what the process wired around a route: first what counts, so that it sees
// refusals, too; then who may.
func (s *server) around(r route) http.Handler {
	h := s.withinLimits(r, s.unlessIsolated(r, s.atOwner(r, s.withinBudget(r, s.asked(r)))))
	h = s.namingTopic(s.announcingFailover(h))
	if s.Guard != nil && r.Scope != ScopeOpen {
		h = s.Guard(r.Scope, h)
	}
	h = s.inOwnDeployment(h)
	if s.Wrap != nil {
		h = s.Wrap(r.String(), h)
	}
	return h
}

// asked refuses a query that the route does not know: what is misspelt would be left out
// silently, and of two values one.
func (s *server) asked(r route) http.Handler {
	if r.query == nil {
		return r.serve
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		err := checkQuery(req.URL.RawQuery, r.query)
		if err == nil && r.Method != http.MethodGet && r.Pattern != "/v1/rows" && !slices.Contains(r.query, "if_last") {
			err = refuseCondition(req.Header)
		}
		if err == nil {
			err = refuseIgnoredInput(&r, req)
		}
		if err == nil && r.gives != "" {
			// JSON is for those who know no more of NDJSON than that.
			err = mustAccept(req.Header, r.gives, jsonType)
		}
		if err != nil {
			s.fail(w, req, err)
			return
		}
		r.serve.ServeHTTP(w, req)
	})
}

func checkQuery(raw string, known []string) error {
	if raw == "" || plainlyKnown(raw, known) {
		return nil
	}
	q, err := url.ParseQuery(raw)
	if err != nil {
		return fmt.Errorf("%w: the query: %w", broker.ErrInvalid, err)
	}
	for name, values := range q {
		switch {
		case !slices.Contains(known, name):
			may := "none"
			if len(known) > 0 {
				may = strings.Join(known, ", ")
			}
			return fmt.Errorf("%w: no such parameter %.64q; this route accepts: %s", broker.ErrInvalid, name, may)
		case len(values) > 1 && name != "where":
			return fmt.Errorf("%w: %.64s is given %d times; specify it once", broker.ErrInvalid, name, len(values))
		}
	}
	return nil
}
