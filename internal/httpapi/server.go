package httpapi

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/localtier"
)

// Deps of a Handler.
type Deps struct {
	Broker *broker.Broker
	// Stack has the topics and groups of Broker. It may be nil unless the process runs one.
	Stack *stack.Stack
	// Remote relays requests to other writers. It is the Remote of the Broker, or nil if that has none.
	Remote *Remote
	Logger *slog.Logger
	// Run identifies an automatic writer's process to the others; see Remote.Identify.
	Run string
	// Isolation tells other writers whether this one has the catalog. It may be nil.
	Isolation *isolation.Monitor
	// Origins are the origins whose pages may call the API; see CheckOrigin.
	Origins []string
	// NewDecoder decodes Kafka records for the console; see schemas.NewDecoder. ConvertOTLP serves
	// format=otlp-json. The Go client requests neither, so the embedded library leaves them nil.
	NewDecoder  func(onlyTopic string) SchemaDecoder
	ConvertOTLP rowformat.OTLPConverter
	// Export serves POST /v1/exports. Without it, there is no such route.
	Export Exporter
	// ExportBytes estimates the memory for what a request of Export has in compressed form. It may be nil.
	ExportBytes func(request []byte) int64

	// Guard wraps a route of that scope with authentication; nil: none (loopback only). A
	// request's id stands in the answer's X-Request-Id before it is called.
	Guard func(scope string, next http.Handler) http.Handler
	// Wrap is around each route's handler, with Guard inside of it; pattern is Route.String:
	// "GET /v1/status". For request metrics and traces; nil: nothing.
	Wrap func(pattern string, next http.Handler) http.Handler
	// Logs is OTLP/HTTP at POST /v1/logs; nil: there is no such route.
	Logs http.Handler
	// LogsForm is around all that is answered there, so that refusals by others than Logs (Guard,
	// limits) are in OTLP's form, too; nil: they are problems as of any route.
	LogsForm func(next http.Handler) http.Handler
	// Metrics is the scrape at GET /metrics; nil: there is no such route.
	Metrics http.Handler
	// Bodies is the memory of request bodies. If nil, it is sized from the process's memory limit.
	Bodies *Bodies
	// EffectiveAck is that of the writer, and may be nil. LogsAck is the level of OTLP if it
	// differs. They only select limits.
	EffectiveAck func(localtier.Ack) localtier.Ack
	LogsAck      localtier.Ack
	// Holds names what of its work a process that is ready holds back, and why: an answer of
	// /readyz has it, and is no other for it. nil: nothing.
	Holds func() []string
}

type server struct {
	Deps
	places places
	unpack unpackers
}

// Handler serves the routes.
func Handler(d Deps) http.Handler { return d.logsInForm(newServer(d).handler()) }

func newServer(d Deps) *server {
	if d.Logger == nil {
		d.Logger = slog.New(slog.DiscardHandler)
	}
	if d.Stack == nil {
		d.Stack = stack.New(d.Broker)
	}
	if d.Bodies == nil {
		d.Bodies = NewBodies()
	}
	return &server{Deps: d, places: newPlaces()}
}

func (s *server) handler() http.Handler {
	// Browsers are kept from sending here what another site made them send: a process
	// without authentication listens on loopback, where its user's browser is, too.
	return identified(s.paced(asSent(straight(s.crossOrigin(s.mux())))))
}

func (s *server) sameOrigin(next http.Handler) http.Handler {
	p := http.NewCrossOriginProtection()
	p.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		writeProblem(w, problem{
			Status: http.StatusForbidden, Code: "cross-origin", Title: "cross-site request",
			Detail: "cross-site browser requests may only read, unless --cors-origin names the site and the request has no credentials but a bearer token",
		})
	}))
	return p.Handler(next)
}

// straight refuses paths that are not clean, which the mux would send elsewhere: a name that has
// dots or slashes is written with %2E and %2F.
func straight(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := r.URL.EscapedPath()
		if strings.HasSuffix(p, "/") && p != "/" || (!path.IsAbs(p) || path.Clean(p) != p) && r.Method != http.MethodConnect {
			noRoute(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func noRoute(w http.ResponseWriter, r *http.Request) {
	advice := "GET /v1/openapi.json lists the routes; an auditor does not serve rows"
	if rest, ok := strings.CutPrefix(r.URL.EscapedPath(), "/v1/streams/"); ok && strings.Contains(path.Dir(rest), "/") && !strings.Contains(rest, "/cursors/") {
		advice = "write a slash in a stream's name as %2F, and check that no proxy decodes it; " + advice
	}
	if r.URL.Path == "/v1/logs" {
		advice = "send OTLP logs to a writer"
	}
	writeProblem(w, problem{Status: http.StatusNotFound, Code: "no-such-route", Title: "no such route", Detail: r.Method + " " + r.URL.Path + " is not served here: " + advice})
}

// stray answers what no route takes. ServeMux takes the one segment "%2F" for a
// trailing slash, but a stream may be named so.
func (s *server) stray(w http.ResponseWriter, r *http.Request) {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	var allow []string
	for _, t := range s.table() {
		if t.off || !matchPath(r, t.Pattern) {
			continue
		}
		if t.Method == method {
			s.around(t).ServeHTTP(w, r)
			return
		}
		allow = append(allow, t.Method)
	}
	if allow == nil {
		noRoute(w, r)
		return
	}
	only(strings.Join(allow, ", "))(w, r)
}

// matchPath reports whether the request's path fits a pattern, and sets the values of its wildcards.
func matchPath(r *http.Request, pattern string) bool {
	return slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(r.URL.EscapedPath(), "/"), func(want, got string) bool {
		if !strings.HasPrefix(want, "{") {
			return want == got
		}
		value, err := url.PathUnescape(got)
		r.SetPathValue(strings.Trim(want, "{}"), value)
		return err == nil
	})
}

// only refuses other methods than a route has.
func only(allow string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Allow", allow)
		writeProblem(w, problem{Status: http.StatusMethodNotAllowed, Code: "no-such-method", Title: "method not allowed", Detail: r.Method + " is not allowed on this route; use " + allow})
	}
}

// NewServer is an http.Server with this package's limits on headers and time.
// Bodies and answers may take as long as they move.
func NewServer(h http.Handler, logger *slog.Logger) *http.Server {
	return &http.Server{
		Handler: &unchunked{next: unambiguous(h)}, ConnContext: withSocket, MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: readHeaderTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
}

// logs hands OTLP on; its memory is bounded as an append's is.
func (s *server) logs(w http.ResponseWriter, r *http.Request) {
	body := budgetOf(r)
	body.rule.limit = MaxBodyBytes
	if logs, ok := s.Logs.(interface{ BodyLimit() int64 }); ok {
		body.rule.limit = logs.BodyLimit()
	}
	if r.ContentLength < 0 { // many exporters send small bodies in chunks
		body.rule.cost = func(piece []byte) int64 { return int64(len(piece)) }
	}
	// The receiver allocates an announced length at once.
	if err := body.room.grow(min(r.ContentLength, body.rule.limit)); err != nil {
		s.fail(w, r, err)
		return
	}
	s.Logs.ServeHTTP(w, r)
}

// The headers of a read. A row's token is made of its line and the term, if the line's epoch
// is the term's: e<epoch>.t<term>.<seq>.
const (
	servedByHeader = "Strandline-Served-By"
	termHeader     = "Strandline-Term"
	epochHeader    = "Strandline-Epoch"
	ownerHeader    = "Strandline-Owner"
	completeHeader = "Strandline-Complete" // a read without the owner omits no acknowledged row
	// As seed 000 calls them.
	byOwner    = "owner_resident"
	byColdLoad = "non_owner_cold_load"
)

// setOrigin reports whether a read includes the owner's unpublished rows, and the term of their tokens.
func setOrigin(w http.ResponseWriter, o broker.Origin) {
	h := w.Header()
	if o.Owner != "" {
		h.Set(ownerHeader, o.Owner)
	}
	if o.Term == 0 {
		h.Set(servedByHeader, byColdLoad)
		if o.Complete() {
			h.Set(completeHeader, "true")
		}
		return
	}
	h.Set(servedByHeader, byOwner)
	h.Set(epochHeader, strconv.FormatUint(uint64(o.Chain.Epoch), 10))
	h.Set(termHeader, strconv.FormatUint(uint64(o.Term), 10))
}

// reply states the body's length, so that a proxy notices if it is truncated.
func reply(w http.ResponseWriter, code int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		writeProblem(w, problemOf(err))
		return
	}
	sendJSON(w, code, append(body, '\n'))
}

func sendJSON(w http.ResponseWriter, code int, body []byte) { sendDocument(w, code, jsonType, body) }

func sendDocument(w http.ResponseWriter, code int, contentType string, body []byte) {
	h, values := w.Header(), []string{contentType, strconv.Itoa(len(body))}
	h["Content-Type"], h["Content-Length"] = values[:1:1], values[1:]
	w.WriteHeader(code)
	_, _ = w.Write(body) // a client that went away is not our fault
}

// headerValue is Header.Get for a name in canonical form, which Get would check on every call.
func headerValue(h http.Header, canonical string) string {
	if values := h[canonical]; len(values) > 0 {
		return values[0]
	}
	return ""
}
