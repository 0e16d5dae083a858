package sim

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/localtier"
)

// erasurePace is the longest pause between two erasures of one client.
const erasurePace = 20 * time.Second

// eraser is the client that erases over HTTP.
const eraser = "c13"

// erasingCallers replace callers in a run with brokers and erasures.
var erasingCallers = map[string]func(*httpClient){
	"c1": (*httpClient).append, "c2": (*httpClient).append, "c3": (*httpClient).follow,
	"c5": (*httpClient).consume, "c6": (*httpClient).read, eraser: (*httpClient).erase,
}

// WithErasures adds a client that erases a few rows now and then. With brokers it erases a prefix over HTTP.
// Otherwise it asks the owner of one stream or partition. Call it after the methods that choose the workload.
func (c Config) WithErasures() Config {
	c.erases, c.Steps = true, c.Steps*5/4
	return c
}

// erasureRequest names its rows by a field, or by the text with which their payloads begin.
type erasureRequest struct {
	stream string // or a prefix
	rows   []*record
	// uncertain rows have a requested value in another case.
	uncertain []*record
	began     time.Time
}

// erasureResult is what the checker needs of a response.
type erasureResult struct {
	Receipt   string `json:"receipt"`
	Unchecked uint64 `json:"unchecked"`
	sample    []erasesearch.Unchecked
}

// eraseAt runs a request in a writer.
func (p *process) eraseAt(ctx context.Context, session *broker.Session, q *erasureRequest) error {
	if err := formatlevel.Upgrade(ctx, p.catalog); err != nil {
		return err
	}
	matcher, err := rowformat.NewMatcher(q.criteria())
	if err != nil {
		p.sim.check.violated(ruleStart, "%s: %v", p.name, err)
		return err
	}
	erased, err := session.Erase(ctx, broker.Erase{Stream: q.stream, Values: matcher.Values(), NewMatch: func() erasesearch.Match {
		return p.sim.cfg.Hooks.match(matcher.NewEraseMatch())
	}})
	if errors.Is(err, broker.ErrUnchecked) { // the checker judges the result
		err = nil
	}
	p.hit("erase " + kindOf(err))
	if err == nil && p.alive() {
		p.sim.check.erasureSucceeded(q, erasureResult{erased.Receipt.ID, erased.Unchecked, erased.Sample})
	}
	return err
}

// repeatErasure sends a request, which may be nil, a few times if it fails.
func (p *process) repeatErasure(ctx context.Context, q *erasureRequest, send func(*erasureRequest) error) {
	for tries := 4; q != nil && tries > 0 && send(q) != nil && p.pause(ctx, time.Second); {
		tries--
	}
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
		p.repeatErasure(ctx, p.sim.check.beginErasure(stream, rng, stream), func(q *erasureRequest) error {
			request, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			return p.eraseAt(request, st.Broker.As(broker.Caller{}), q)
		})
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
		c.p.repeatErasure(c.p.ctx, s.check.beginErasure(stream, c.rng, stream), func(q *erasureRequest) error {
			return c.do("erase", stream, func(ctx context.Context, t *topicServer) error { return t.p.eraseAt(ctx, t.session(), q) })
		})
	})
}

// resultOfErasure also finds the result in a problem, and in the error that ends a long response.
func resultOfErasure(body []byte) (result erasureResult, _ error) {
	type problem struct {
		Result *erasureResult `json:"result"`
	}
	failure := struct {
		problem
		Error problem `json:"error"`
	}{problem{&result}, problem{&result}}
	err := errors.Join(json.Unmarshal(body, &result), json.Unmarshal(body, &failure))
	return result, err
}

// erase sends one request for all streams to any writer, and repeats it after a failure.
func (c *httpClient) erase() {
	k, prefix := c.p.sim.check, streamNames[0]
	if !c.pause(erasurePace/2) || formatlevel.Upgrade(c.p.ctx, c.p.catalog) != nil {
		return
	}
	c.p.repeatErasure(c.p.ctx, k.beginErasure(prefix, c.rng, streamNames[:2]...), func(q *erasureRequest) error {
		body, _ := json.Marshal(struct { // it cannot fail
			Prefix    string              `json:"prefix"`
			Contains  []string            `json:"contains,omitempty"`
			Substring bool                `json:"substring,omitempty"`
			Where     map[string][]string `json:"where,omitempty"`
			Any       bool                `json:"any"`
		}{prefix, q.criteria().Contains, q.criteria().Substring, q.criteria().Where, true})
		r := c.send(http.MethodPost, "erasures", string(body), http.Header{"Content-Type": {"application/json"}})
		refusals := []string{"unpublished-rows", "unchecked-rows"}
		// The rows were deleted, or lost before their upload.
		if strings.Contains(r.end.Detail, "no stream has the prefix") || strings.Contains(r.end.Detail, "no row has the field") {
			refusals = append(refusals, "invalid-request")
		}
		if code := c.outcome("erase", &r, refusals...); code != "fine" && code != "unchecked-rows" {
			return errors.New(code)
		}
		result, err := resultOfErasure(r.body)
		if err != nil {
			k.violated(ruleResponse, "%s: the result of an erasure: %v", c.p.name, err)
			return err
		}
		k.erasureSucceeded(q, result)
		return nil
	})
}
