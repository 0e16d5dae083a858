package sim

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
)

// erasurePace is the longest pause between two erasures of one client.
const erasurePace = 30 * time.Second

// erasingCallers replace callers in a run with brokers and erasures.
var erasingCallers = map[string]func(*httpClient){
	"c1": (*httpClient).append, "c2": (*httpClient).append, "c3": (*httpClient).follow,
	"c5": (*httpClient).consume, "c6": (*httpClient).read, "c13": (*httpClient).erase,
}

// WithErasures adds a client that erases a few rows now and then. With brokers it erases a prefix over HTTP.
// Otherwise it asks the owner of one stream or partition. Call it after the methods that choose the workload.
func (c Config) WithErasures() Config {
	c.erases, c.Steps = true, c.Steps*5/4
	return c
}

// erasureRequest names its rows by the text with which their payloads begin.
type erasureRequest struct {
	stream string // or a prefix
	rows   []*record
}

// erasureResult is what the checker needs of a response.
type erasureResult struct {
	Receipt   string `json:"receipt"`
	Unchecked uint64 `json:"unchecked"`
}

func (q *erasureRequest) texts() (texts []string) {
	for _, r := range q.rows {
		texts = append(texts, r.payload[:len("row ")+strings.IndexByte(r.payload[len("row "):], ' ')+1])
	}
	return texts
}

// eraseAt runs a request in a writer.
func (p *process) eraseAt(ctx context.Context, session *broker.Session, q *erasureRequest) error {
	if err := formatlevel.Upgrade(ctx, p.catalog); err != nil {
		return err
	}
	matcher, err := rowformat.NewMatcher(rowformat.Criteria{Contains: q.texts()})
	if err != nil {
		p.sim.check.violated(ruleStart, "%s: %v", p.name, err)
		return err
	}
	erased, err := session.Erase(ctx, broker.Erase{Stream: q.stream, NewMatch: func() streamops.Match {
		return p.sim.cfg.Hooks.match(matcher.Clone().Match)
	}})
	p.hit("erase " + kindOf(err))
	if err == nil && p.alive() {
		p.sim.check.erasureSucceeded(q, erasureResult{erased.Receipt.ID, erased.Unchecked})
	}
	return err
}

// eraseStreams is the client of a writer that serves neither HTTP nor topics.
func (p *process) eraseStreams(ctx context.Context, w *localtier.Writer, t catalog.Topology, rng *rand.Rand) {
	cfg := &p.sim.cfg
	if !cfg.erases || cfg.brokers || cfg.topics {
		return
	}
	st, err := p.newStack(broker.RoleWriter, ctx.Done())
	if err != nil {
		p.sim.check.violated(ruleStart, "%s: %v", p.name, err)
		return
	}
	st.Broker.Serve(cfg.Hooks.writer(w), t)
	for p.pause(ctx, time.Duration(1+rng.Int64N(int64(erasurePace)))) {
		stream := streamNames[rng.IntN(len(streamNames))]
		if p.sim.ownerOf(stream) != p.name {
			continue
		}
		if q := p.sim.check.beginErasure(stream, rng, func(name string) bool { return name == stream }); q != nil {
			request, cancel := context.WithTimeout(ctx, 20*time.Second)
			_ = p.eraseAt(request, st.Broker.As(broker.Caller{}), q) // the rules allow either outcome of a failure
			cancel()
		}
	}
}

// startErasingRecords begins the client of a run with topics.
func (s *Sim) startErasingRecords() {
	if !s.cfg.erases {
		return
	}
	c := s.newTopicClient()
	c.repeat(erasurePace, func() {
		stream := streamOf(partitions[c.rng.IntN(len(partitions))])
		if q := s.check.beginErasure(stream, c.rng, func(name string) bool { return name == stream }); q != nil {
			_ = c.do("erase", stream, func(ctx context.Context, t *topicServer) error { return t.p.eraseAt(ctx, t.session(), q) }) // likewise
		}
	})
}

// erase sends one request for all streams to any writer, and repeats it after a failure.
func (c *httpClient) erase() {
	k, prefix := c.p.sim.check, streamNames[0]
	if !c.pause(erasurePace/2) || formatlevel.Upgrade(c.p.ctx, c.p.catalog) != nil {
		return
	}
	q := k.beginErasure(prefix, c.rng, func(name string) bool { return name == streamNames[0] || name == streamNames[1] })
	if q == nil {
		return
	}
	body, _ := json.Marshal(struct { // it cannot fail
		Prefix   string   `json:"prefix"`
		Contains []string `json:"contains"`
	}{prefix, q.texts()})
	for tries := 3; tries > 0 && c.pause(time.Second); tries-- {
		r := c.send(http.MethodPost, "erasures", string(body), http.Header{"Content-Type": {"application/json"}})
		var result erasureResult
		if c.outcome("erase", &r, "unpublished-rows") == "fine" && json.Unmarshal(r.body, &result) == nil {
			k.erasureSucceeded(q, result)
			return
		}
	}
}
