package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/strandline/strandline/internal/broker"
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

func (p writerProbe) Entry(ctx context.Context, address string, caller broker.Caller) (e health.KafkaEntry, _ error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/")+"/v1/entry", http.NoBody)
	if err != nil {
		return e, err
	}
	if caller.Token != "" {
		req.Header.Set("Authorization", "Bearer "+caller.Token)
	}
	resp, err := p.transport.RoundTrip(req)
	if err != nil {
		return e, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return e, fmt.Errorf("GET /v1/entry returned status %d", resp.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxEntryStatusBytes)).Decode(&e); err != nil {
		return e, fmt.Errorf("read the response to GET /v1/entry: %w", err)
	}
	return e, nil
}
