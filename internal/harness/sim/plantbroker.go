package sim

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

// brokerPlants are one bug each in forwarding, follows and cursors.
func brokerPlants() []Plant {
	return []Plant{
		{Name: "broker: forwarding drops the idempotency key", Rules: []Rule{"I1"}, tune: lossyNetwork, plant: func(cfg *Config) {
			cfg.Hooks.Broker = func(_ *broker.Parts, r *httpapi.Remote) { r.Transport = dropsKey{r.Transport} }
		}},
		{Name: "broker: a follower's token is not checked", Rules: []Rule{ruleFollow}, tune: diskLostWithRows, plant: func(cfg *Config) {
			cfg.Hooks.Broker = func(p *broker.Parts, _ *httpapi.Remote) { p.Reader = ignoresForks{p.Reader} }
		}},
		{Name: "broker: a cursor forgets its term", Rules: []Rule{ruleCursor}, tune: diskLostWithRows, plant: func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return forgetsCursorTerm{c} }
		}},
	}
}

// brokerIncident makes a short run with brokers and local rows, and no fault but the incident.
func brokerIncident(cfg *Config, i incident) {
	*cfg = cfg.WithBrokers()
	cfg.incident, cfg.Shards, cfg.Buckets, cfg.Span = i, 1, 1, 80*time.Second
	cfg.Events, cfg.Trims, cfg.Reshards, cfg.Rates = 0, 0, 0, Rates{}
}

func lossyNetwork(cfg *Config) {
	brokerIncident(cfg, func(s *Sim, _ *process) { s.cfg.Rates.Lost = 100 })
}

func diskLostWithRows(cfg *Config) {
	brokerIncident(cfg, func(s *Sim, _ *process) {
		s.localFrom = time.Now()
		s.in(12*time.Second, s.loseOwnersDisk)
	})
}

type dropsKey struct{ http.RoundTripper }

func (t dropsKey) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Del("Idempotency-Key")
	return t.RoundTripper.RoundTrip(r)
}

type ignoresForks struct{ broker.Reader }

func (ignoresForks) Check(context.Context, string, segment.Token) error { return nil }

// forgetsCursorTerm stores a cursor as if the rows before it were published.
type forgetsCursorTerm struct{ catalog.Catalog }

func (c forgetsCursorTerm) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	var fields map[string]json.RawMessage
	if strings.HasPrefix(changes[0].Key, statetable.Cursors) && json.Unmarshal(changes[0].Value, &fields) == nil {
		delete(fields, "term")
		changes[0].Value, _ = json.Marshal(fields) // it was just decoded
	}
	return c.Catalog.UpdateState(ctx, changes...)
}
