package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
)

// maxEntryStatusBytes limits what is read of another writer's response.
const maxEntryStatusBytes = 1 << 20

// entryStatus takes the address of the HTTP listener.
func (s *service) entryStatus(address string) health.KafkaEntry {
	e := health.KafkaEntry{Writer: s.advertised(address), Listener: s.kafkaAddress, ExternalListener: s.externalAddress}
	if s.relay == nil {
		return e
	}
	if flags := &s.flags.kafka.entry; flags.listen != "" {
		e.Address, e.ShardPorts = s.entryAddress, flags.shards
	}
	for _, o := range s.relay.Stats().Failing {
		e.FailingOwners = append(e.FailingOwners, health.FailingOwner{Address: o.Address, Reason: string(o.Reason), Error: o.Detail})
	}
	for _, c := range s.relay.Links().Stats().Crossing {
		e.CrossingClients = append(e.CrossingClients, health.CrossingClient{Client: c.Client, Reason: c.Reason, Next: c.Next, BytesPerSecond: c.BytesPerSecond})
	}
	return e
}

func (p writerProbe) Entry(ctx context.Context, address string, caller broker.Caller) (health.KafkaEntry, error) {
	return queryWriter[health.KafkaEntry](ctx, p, address, "/v1/entry", caller)
}

func (p writerProbe) Limited(ctx context.Context, address string, caller broker.Caller) ([]access.LimitedCaller, error) {
	return queryWriter[[]access.LimitedCaller](ctx, p, address, "/v1/limited", caller)
}

func queryWriter[T any](ctx context.Context, p writerProbe, address, path string, caller broker.Caller) (got T, _ error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/")+path, http.NoBody)
	if err != nil {
		return got, err
	}
	if caller.Token != "" {
		req.Header.Set("Authorization", "Bearer "+caller.Token)
	}
	resp, err := p.transport.RoundTrip(req)
	if err != nil {
		return got, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		err := fmt.Errorf("GET %s returned status %d", path, resp.StatusCode)
		if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
			return got, health.TokenError{Cause: err}
		}
		return got, err
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxEntryStatusBytes)).Decode(&got); err != nil {
		return got, fmt.Errorf("read the response to GET %s: %w", path, err)
	}
	return got, nil
}
