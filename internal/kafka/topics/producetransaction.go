package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/localtier"
)

// These refuse a batch of a transaction.
var (
	ErrTransactionalID = errors.New("the token cannot use the transactional ID")
	ErrOldConnection   = errors.New("the request may belong to an earlier transaction; repeat it on a new connection")
)

// verification is a transactional ID's record, as of a query that began after the request arrived.
type verification struct {
	txn.Producer
	at       time.Time
	session  catalog.Session // in which it was read, or empty if that is not known
	complete bool            // otherwise the transaction may have more partitions
	err      error
}

// ForProduce returns a session for the batches of one request that has arrived, which have one
// transactional ID. They share their verification.
func (s *Session) ForProduce() *Session {
	s = new(*s)
	s.verified = new(verification)
	return s
}

// ForProduceWith is ForProduce for a request that had arrived before ForProduce returned earlier, and has
// the same transactional ID. The two must not be used concurrently.
func (s *Session) ForProduceWith(earlier *Session) *Session {
	s = new(*s)
	s.verified = earlier.verified
	return s
}

func (s *Session) produceGrant(transactionalID string) (broker.Grant, error) {
	grant, err := s.caller.Grant(toProduce)
	if err != nil || transactionalID == "" {
		return grant, err
	}
	return grant, grant.CheckAs(ErrTransactionalID, broker.OnTransactionalID(transactionalID))
}

// verify returns the transaction of a batch. Nothing in the batch tells it from the producer's previous
// one, so only a query that begins after the request's arrival can.
func (s *Session) verify(ctx context.Context, open *partition, p *Produce) (uint64, error) {
	if p.Producer == nil {
		return 0, fmt.Errorf("%w: a transactional batch needs a producer ID, an epoch and a sequence", localtier.ErrInvalid)
	}
	sender := txn.Identity{ID: p.TransactionalID, ProducerID: p.Producer.ID, Epoch: p.Producer.Epoch}
	accepts := func(t *txn.Producer) bool {
		_, included := t.Includes(open.record.Load().ID, p.Partition)
		return included && t.Identity == sender && t.State == txn.Ongoing
	}
	v := s.verified
	if v == nil {
		v = new(verification)
	}
	if v.err == nil && (time.Since(v.at) > outcomeAge || !v.complete && !accepts(&v.Producer)) {
		*v = s.readTransaction(ctx, sender, accepts)
	}
	if v.err != nil {
		return 0, fmt.Errorf("verify the transaction of %.200q: %w", sender.ID, v.err)
	}
	if err := v.Check(sender); err != nil {
		return 0, err
	}
	if !accepts(&v.Producer) {
		return 0, fmt.Errorf("%w: %q has no open transaction with partition %d of topic %q; add the partition first", txn.ErrState, sender.ID, p.Partition, p.Topic)
	}
	if err := s.checkNotReopened(ctx, v); err != nil {
		return 0, fmt.Errorf("verify the transaction of %.200q: %w", sender.ID, err)
	}
	if first := s.transactions.put(v.Producer, s.addressed, p.Connected, s.broker.Outcomes().Cached()); p.Connected.Before(first) {
		return 0, ErrOldConnection
	}
	if open.transactional.Store(true); open.log.Topics().Loaded(open.stream) {
		// This drops ended transactions even if nobody fetches. Enqueue reports the error.
		_, _ = open.log.Topics().Begins(ctx, open.stream, open.ended)
	}
	return uint64(v.Number), nil
}

// readTransaction usually reads only the lanes' heads, with a query that all requests share: while
// a transaction is open, it keeps its producer and its partitions.
func (s *Service) readTransaction(ctx context.Context, sender txn.Identity, accepts func(*txn.Producer) bool) verification {
	outcomes := s.broker.Outcomes()
	if known := s.transactions.ofProducer(sender.ProducerID); accepts(&known) && !s.ended(uint64(known.Number)) {
		now, err := outcomes.Refresh(ctx)
		if err != nil {
			return verification{err: err}
		}
		if _, open := now.Lanes[known.Number.Lane()].Find(known.Number); open {
			return verification{Producer: known, at: time.Now(), session: now.Session}
		}
	} else if s.transactions.swept.olderThan(outcomeAge) {
		if _, err := outcomes.Recent(ctx, outcomeAge); err != nil { // so that ended transactions leave memory
			return verification{err: err}
		}
	}
	var found map[string]txn.Producer
	session, err := outcomes.Hint.Read(ctx, func(ctx context.Context) (err error) {
		found, err = txn.ReadProducers(ctx, s.broker.State(), sender.ID)
		return err
	})
	if err == nil {
		err = txn.ConfirmRefusal(ctx, s.broker.Catalog(), sender, found[sender.ID].Check(sender))
	}
	if errors.Is(err, txn.ErrFenced) || errors.Is(err, txn.ErrProducerID) {
		err = nil // verify checks the sender of each batch
	}
	return verification{found[sender.ID], time.Now(), session, true, err}
}

// checkNotReopened fails if a transaction is open only because the database has lost a commit that the
// bucket has. The batch then belongs to the producer's next transaction, and a rebuild would commit it with
// this one. Such a catalog is stale, so one comparison with the witness per database session is enough.
func (s *Service) checkNotReopened(ctx context.Context, v *verification) error {
	outcomes := s.broker.Outcomes()
	if v.session == "" {
		session, err := s.broker.Catalog().Session(ctx)
		if err != nil {
			return err
		}
		v.session = session
		outcomes.Hint.Set(session)
	}
	beganInSession := func(view *txn.View) bool { return view.Lanes[v.Number.Lane()].IssuedIn(v.session, v.Number) }
	last := s.transactions.witnessed.Load()
	if compared := last != nil && *last == v.session; compared || beganInSession(outcomes.Cached()) {
		return nil
	}
	if view, err := outcomes.Refresh(ctx); err != nil || beganInSession(view) {
		return err
	}
	if err := s.broker.CheckCatalog(catalog.Within(ctx, v.session)); err != nil {
		return err
	}
	s.transactions.witnessed.Store(new(v.session))
	return nil
}

// checkNoTransaction refuses a plain batch from a producer whose open transaction has rows in the partition.
func (s *Service) checkNoTransaction(ctx context.Context, open *partition, from *topic.Producer) error {
	if !s.hasListed(open.log) {
		ctx, cancel := s.unlessOutage(ctx)
		defer cancel()
		if err := s.listOpen(ctx, open.log); err != nil {
			return err
		}
	}
	t := s.transactions.ofProducer(from.ID)
	if _, included := t.MayInclude(open.record.Load().ID, open.index); !included || from.Epoch < t.Epoch {
		return nil
	}
	queued, err := open.log.Topics().Begins(ctx, open.stream, open.ended)
	if err != nil {
		return err
	}
	st, err := (&freshOutcomes{Service: s}).awaitStability(ctx, open)
	if n := uint64(t.Number); err == nil && !s.ended(n) && slices.ContainsFunc(append(st.open, queued.Rows...), func(b topic.Begin) bool { return b.Transaction == n }) {
		return fmt.Errorf("%w: the batch is not transactional, but producer %d has an open transaction in stream %q; end that first", txn.ErrState, from.ID, open.stream)
	}
	return err
}
