package broker

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
)

// OwnEntry returns the state of this process's Kafka entry. It makes no request.
func (s *Session) OwnEntry() (health.KafkaEntry, error) {
	if err := s.Authorize(access.View); err != nil || s.opts.Process.Entry == nil {
		return health.KafkaEntry{}, err
	}
	return s.opts.Process.Entry(), nil
}

// addEntries adds this process's Kafka entry, and optionally those of the other writers.
func (s *Session) addEntries(ctx context.Context, st *health.Status, q StatusQuery) error {
	own, err := s.OwnEntry()
	if err != nil {
		return err
	}
	st.AddEntry(own)
	if !q.Writers || s.opts.Writers == nil {
		return nil
	}
	var others []string
	st.UnknownEntries = map[string]string{}
	for _, address := range st.EntryWriters() {
		if reason, silent := st.Silent[address]; silent { // it would time out again
			st.UnknownEntries[address] = reason
		} else if address != own.Writer {
			others = append(others, address)
		}
	}
	s.queryEntries(ctx, st, others)
	return nil
}

func (s *Session) queryEntries(ctx context.Context, st *health.Status, addresses []string) {
	entries, errs := make([]health.KafkaEntry, len(addresses)), make([]error, len(addresses))
	var g errgroup.Group
	g.SetLimit(maxWriterQueries)
	for i, address := range addresses {
		g.Go(func() error {
			entries[i], errs[i] = s.opts.Writers.Entry(ctx, address, s.caller)
			return nil
		})
	}
	_ = g.Wait() // failures are in errs
	for i, address := range addresses {
		if errs[i] != nil {
			st.UnknownEntries[address] = errs[i].Error()
		} else {
			st.AddEntry(entries[i])
		}
	}
}
