package mirroring

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// CurrentServer identifies the database server. That costs one query while its session is unchanged.
func (m *Sender) CurrentServer(ctx context.Context) (lostcommits.Server, error) {
	if known := m.lastServer.Load(); known != nil {
		session, err := m.Catalog.Session(ctx)
		if err != nil || session == known.Session {
			return *known, err
		}
	}
	server, err := lostcommits.Current(ctx, m.Catalog)
	if err == nil {
		m.lastServer.Store(&server)
	}
	return server, err
}

// LastServer returns the latest result of CurrentServer, or nil.
func (m *Sender) LastServer() *lostcommits.Server { return m.lastServer.Load() }

// checkSession makes sure that the database has lost no takeover. After a restart or failover it
// may also have lost pieces, so each shard starts again from its first unabsorbed byte.
func (m *Sender) checkSession(ctx context.Context, shards []*Mirror) error {
	if m.server.Session == "" {
		server, err := m.verifiedServer(ctx)
		if err != nil {
			stopAllIfStale(ctx, shards, err)
			return fmt.Errorf("check the catalog: %w", err)
		}
		m.server = server
	}
	err := m.enterSession(ctx, shards)
	if err != nil {
		m.server = lostcommits.Server{}
	}
	return err
}

// enterSession prepares the shards that have not sent pieces in the verified session yet. It does not
// rely on package lostcommits, because a running writer can check.
func (m *Sender) enterSession(ctx context.Context, shards []*Mirror) error {
	session := m.server.Session
	bound := catalog.Within(ctx, session)
	if err := m.witnessMarks(bound, shards); err != nil {
		return err
	}
	if err := m.witnessTimeline(bound, shards); err != nil {
		return err
	}
	for _, s := range shards {
		if s.session == session {
			continue
		}
		if err := s.receipts.ReportLostPieces(ctx, session); err != nil {
			return err
		}
		if s.session == "" {
			s.receipts.open(ctx)
		} else {
			s.change(func() { s.sent = mirrorEnd{} })
			if fatal, err := s.shard.RereadChain(bound); fatal {
				s.shard.StopAndRecord(ctx, err)
			} else if err != nil {
				return err
			}
		}
		s.session = session
	}
	return nil
}

// verifiedServer returns the database server, and fails unless the witness passes within its session.
// It also reports lost heartbeats.
func (m *Sender) verifiedServer(ctx context.Context) (lostcommits.Server, error) {
	server, err := m.CurrentServer(ctx)
	if err != nil {
		return server, err
	}
	ctx = catalog.Within(ctx, server.Session)
	if err := m.Witness.Check(ctx); err != nil {
		return server, err
	}
	return server, m.Heartbeats.Compare(ctx)
}

// witnessMarks stores the marks of shards that were taken while mirroring was off, and advances the
// witness. It must precede their first pieces: a failover could otherwise lose both rows and mark unnoticed.
func (m *Sender) witnessMarks(ctx context.Context, shards []*Mirror) error {
	if !slices.ContainsFunc(shards, func(s *Mirror) bool { return !s.mark.witnessed.Load() }) {
		return nil
	}
	var late []*Mirror
	for _, s := range slices.Concat(shards, m.all()) { // one PUT covers them all
		if s.mark.witnessed.Load() {
			continue
		}
		if err := s.mark.Renew(ctx, m.server); err != nil {
			return err
		}
		late = append(late, s)
	}
	if err := m.Witness.Advance(ctx); err != nil {
		return err
	}
	m.witnessedTimeline = m.server.Timeline
	for _, s := range late {
		err := s.mark.unlessEnded(ctx, func() error {
			s.mark.witnessed.Store(s.mark.stored == m.server.Session)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// witnessTimeline advances the witness before the first piece goes to a promoted server. If the old
// primary returned without those pieces, its marks would otherwise show only a restart.
func (m *Sender) witnessTimeline(ctx context.Context, shards []*Mirror) error {
	timeline := m.server.Timeline
	if timeline == m.witnessedTimeline {
		return nil
	}
	takenElsewhere := slices.ContainsFunc(shards, func(s *Mirror) bool { return s.mark.timeline != timeline })
	if !takenElsewhere {
		return nil
	}
	if err := m.Witness.Advance(ctx); err != nil {
		return err
	}
	m.witnessedTimeline = timeline
	return nil
}

func stopAllIfStale(ctx context.Context, shards []*Mirror, err error) {
	for _, s := range shards {
		if witness.IsStale(err) && s.shard.StoppedBy() == nil {
			s.shard.StopAndRecord(ctx, err)
		}
	}
}
