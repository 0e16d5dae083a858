package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Consumers lists a shard's consumers.
func (s *Session) Consumers(ctx context.Context, ref ShardRef) ([]localtier.ConsumerStatus, error) {
	if err := s.Authorize(access.View); err != nil {
		return nil, err
	}
	list, err := s.consumersOf(ctx, s.Chain(ref))
	if err != nil {
		return nil, err
	}
	each := make([]*localtier.ConsumerStatus, len(list))
	for i := range list {
		each[i] = &list[i]
	}
	return list, s.addBacklog(ctx, ref, each...)
}

// consumersOf asks the writer for an open chain, and the catalog for a closed one.
func (e *epoch) consumersOf(ctx context.Context, c segment.Chain) ([]localtier.ConsumerStatus, error) {
	if e.writes(c) {
		return e.writer.Consumers(ctx, c.Shard)
	}
	row, err := e.closedChain(ctx, c)
	if err != nil {
		return nil, err
	}
	out := make([]localtier.ConsumerStatus, len(row.Consumers))
	for i, k := range row.Consumers {
		out[i] = statusIn(&row, k)
	}
	return out, nil
}

func statusIn(row *catalog.ChainRow, k segment.Consumer) localtier.ConsumerStatus {
	return localtier.ConsumerStatusOf(k, max(row.NextSeq, 1)-1)
}

// closedChain returns the row of a closed chain. For an open one it refers the caller to the owner.
func (b *Broker) closedChain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error) {
	row, err := b.catalog.Chain(ctx, c)
	if errors.Is(err, catalog.ErrNotFound) {
		return row, fmt.Errorf("%w: there is no chain %s", ErrInvalid, c)
	}
	if err == nil && !row.Closed {
		err = &localtier.NotOwnerError{Shard: c.Shard, Owner: row.Address}
	}
	return row, err
}

// Consumer returns one consumer of a shard.
func (s *Session) Consumer(ctx context.Context, ref ShardRef, name string) (got localtier.ConsumerStatus, err error) {
	if err := s.Authorize(access.View); err != nil {
		return got, err
	}
	if got, err = s.consumer(ctx, s.Chain(ref), name); err == nil {
		err = s.addBacklog(ctx, ref, &got)
	}
	return got, err
}

func (e *epoch) consumer(ctx context.Context, c segment.Chain, name string) (localtier.ConsumerStatus, error) {
	list, err := e.consumersOf(ctx, c)
	if err != nil {
		return localtier.ConsumerStatus{}, err
	}
	for _, k := range list {
		if k.Name == name {
			return k, nil
		}
	}
	return localtier.ConsumerStatus{}, noConsumer(c, name)
}

func noConsumer(c segment.Chain, name string) error {
	return fmt.Errorf("%w: chain %s has no consumer %q; see strandline consumers ls %d --epoch %d",
		localtier.ErrNoConsumer, c, name, c.Shard, c.Epoch)
}

// Created is the result of CreateConsumer.
type Created struct {
	localtier.ConsumerStatus
	// Existed means that the consumer was already there and is unchanged.
	Existed bool
	// Clamped means that it starts elsewhere than requested, because that position has no row yet or has expired.
	Clamped bool
}

// CreateConsumer creates a consumer that starts after a position, or at the oldest row if that is zero.
func (s *Session) CreateConsumer(ctx context.Context, ref ShardRef, name string, after Position) (out Created, err error) {
	if err := s.Authorize(access.Read); err != nil {
		return out, err
	}
	c := s.Chain(ref)
	if !s.writes(c) {
		if _, err := s.closedChain(ctx, c); err != nil {
			return out, err
		}
		return out, fmt.Errorf("%w: chain %s is closed: its consumers can be read, acknowledged and deleted; omit the epoch to create one", ErrInvalid, c)
	}
	if err := s.checkInChain(ctx, c, "after", after); err != nil {
		return out, err
	}
	// If another client creates it concurrently, both are told that they did.
	_, err = s.consumer(ctx, c, name)
	if err != nil && !errors.Is(err, localtier.ErrNoConsumer) {
		return out, err
	}
	switch out.Existed = err == nil; {
	case !out.Existed && after.Seq == 0 && s.spansEpochs(ref):
		out.ConsumerStatus, err = s.createFromOldest(ctx, c, name)
	case !out.Existed && after.Seq != 0:
		if err := s.checkConsumerEpoch(ctx, ref, after); err != nil {
			return out, err
		}
		var deleted segment.Seq
		if deleted, err = s.deletedThrough(ctx, c); err == nil {
			out.ConsumerStatus, err = s.writer.CreateConsumer(ctx, c.Shard, name, max(after.Seq, deleted))
		}
	default:
		out.ConsumerStatus, err = s.writer.CreateConsumer(ctx, c.Shard, name, after.Seq)
	}
	if !out.Existed {
		err = s.record(ctx, consumerEvent(eventConsumerCreate, c, name, "created"), err)
	}
	if err != nil {
		return out, err
	}
	if !out.Existed { // it cannot have rows of an earlier owner
		term := s.LogOf(c).term
		s.deliveries.update(c, name, func(d *delivered) { d.pulled = term })
	}
	out.Clamped = !out.Existed && after.Seq != 0 && out.Cursor != after.Seq
	err = s.addBacklog(ctx, ref, &out.ConsumerStatus)
	return out, err
}

// checkConsumerEpoch is CheckShardEpoch for the start of a new consumer, which cannot be in a closed chain.
func (s *Session) checkConsumerEpoch(ctx context.Context, ref ShardRef, after Position) error {
	err := s.CheckShardEpoch(ctx, ref, Range{From: after.Pos, BareFrom: BareSeq{Pos: after.BareSeq().Pos, After: true}})
	if errors.Is(err, ErrInvalid) {
		return fmt.Errorf("%w; to consume an earlier epoch, create the consumer without a position and acknowledge in that epoch", err)
	}
	return err
}

// deletedThrough returns the seq before the oldest live row of a chain that this process owns.
// Trims and prefix retention delete rows without raising the chain's watermark.
func (e *epoch) deletedThrough(ctx context.Context, c segment.Chain) (segment.Seq, error) {
	_, next, err := e.writer.LocalShard(ctx, c.Shard) // first, so that the read covers every row before it
	if err != nil {
		return 0, err
	}
	for row, err := range e.localView().Rows(ctx, chainread.Query{Chain: c, Range: Range{Limit: 1}, Local: true, Raw: true}) {
		switch {
		case err == nil:
			return row.Seq - 1, nil
		case errors.Is(err, coldload.ErrLost), errors.Is(err, coldload.ErrCorrupt), errors.Is(err, coldload.ErrTrimmed):
			return 0, nil // the consumer may start after those rows; otherwise its pull reports them
		}
		return 0, fmt.Errorf("find the oldest row of shard %d: %w", c.Shard, err)
	}
	return max(next, 1) - 1, nil
}

// checkInChain refuses a position in another epoch, and a token that a takeover has invalidated.
func (b *Broker) checkInChain(ctx context.Context, c segment.Chain, name string, p Position) error {
	if p.Pos != (segment.Pos{}) && p.Epoch != c.Epoch {
		return fmt.Errorf("%w: %s=%s is in a different epoch from chain %s", ErrInvalid, name, p.Pos, c)
	}
	if p.Token == nil {
		return nil
	}
	return b.reader.CheckShard(ctx, c.Shard, *p.Token)
}

// RemoveConsumer deletes a consumer. It can be repeated to finish a removal from earlier epochs.
func (s *Session) RemoveConsumer(ctx context.Context, ref ShardRef, name string) error {
	if err := s.Authorize(access.Admin); err != nil {
		return err
	}
	return s.record(ctx, consumerEvent(eventConsumerDelete, s.Chain(ref), name, "deleted"), s.removeConsumer(ctx, ref, name))
}

func consumerEvent(kind string, c segment.Chain, name, verb string) event {
	return event{kind, c.String(), fmt.Sprintf("consumer %q %s", name, verb)}
}

func (s *Session) removeConsumer(ctx context.Context, ref ShardRef, name string) error {
	c := s.Chain(ref)
	if !s.writes(c) {
		if _, err := s.consumer(ctx, c, name); err != nil {
			return err
		}
		if err := s.referToWriter(ctx, c); err != nil {
			return err
		}
		return s.setClosed(ctx, c, name, false)
	}
	err := s.writer.RemoveConsumer(ctx, c.Shard, name)
	s.deliveries.update(c, name, func(d *delivered) { *d = delivered{} })
	if s.spansEpochs(ref) && (err == nil || errors.Is(err, localtier.ErrNoConsumer)) {
		if removed, err := s.removeFromBacklog(ctx, c, name); removed || err != nil {
			return err
		}
	}
	return err
}

// AckConsumer moves a consumer's cursor to a row, which is given by its token or by its seq alone.
func (s *Session) AckConsumer(ctx context.Context, ref ShardRef, name string, row Position) (got localtier.ConsumerStatus, err error) {
	if err := s.Authorize(access.Read); err != nil {
		return got, err
	}
	c, err := s.ackedChain(ctx, ref, name, row)
	if err != nil {
		return got, err
	}
	if err := s.checkAckAfterTakeover(ctx, c, name, row); err != nil {
		return got, err
	}
	if s.writes(c) {
		got, err = s.writer.Ack(ctx, c.Shard, name, row.Seq)
	} else {
		got, err = s.ackClosed(ctx, c, name, row.Seq)
	}
	if err != nil {
		return got, err
	}
	// The acknowledgement is durable. Its lag covers the other epochs where this server can tell.
	total := got
	if c != s.Chain(ref) && s.spansEpochs(ref) {
		total, err = s.consumer(ctx, s.Chain(ref), name)
	}
	if err == nil && s.addBacklog(ctx, ref, &total) == nil {
		got.Lag = max(got.Lag, total.Lag)
	}
	return got, nil
}

// ackedChain returns the chain of an acknowledged row, which may precede the referenced one.
func (e *epoch) ackedChain(ctx context.Context, ref ShardRef, name string, row Position) (segment.Chain, error) {
	c := e.Chain(ref)
	if tok := row.Token; tok != nil {
		if ref.Epoch == 0 {
			c.Epoch = min(c.Epoch, tok.Epoch)
		}
		if _, shard, ok := tok.Term.SplitShard(); ok {
			c.Shard = shard
		}
		return c, e.checkInChain(ctx, c, "token", row)
	}
	sent := e.deliveries.get(segment.Chain{Epoch: e.number, Shard: c.Shard}, name)
	switch {
	case 0 < row.Seq && row.Seq <= sent.seq && sent.from.Epoch < e.number && (ref.Epoch == 0 || ref.Epoch == sent.from.Epoch):
		return sent.from, nil // the latest pull returned this row
	case ref.Epoch == 0:
		return c, e.checkBareAck(ctx, c, name, row.Seq)
	}
	return c, nil
}

func (e *epoch) ackClosed(ctx context.Context, c segment.Chain, name string, seq segment.Seq) (got localtier.ConsumerStatus, err error) {
	if _, err := e.consumer(ctx, c, name); err != nil { // also refuses an open chain
		return got, err
	}
	if err := e.referToWriter(ctx, c); err != nil {
		return got, err
	}
	row, err := e.catalog.AckClosed(ctx, c, name, seq)
	if err != nil {
		return got, err
	}
	if seq+1 == row.NextSeq {
		e.releaseDrain(ctx, c, name)
	}
	for _, k := range row.Consumers {
		if k.Name == name {
			return statusIn(&row, k), nil
		}
	}
	return got, noConsumer(c, name)
}

// referToWriter refuses a change to a closed chain on a reader. Any writer can make it, so the
// *localtier.NotOwnerError names one that is running, if there is one.
func (b *Broker) referToWriter(ctx context.Context, c segment.Chain) error {
	if b.role != RoleReader {
		return nil
	}
	rows, err := b.catalog.Chains(ctx)
	if err != nil {
		return err
	}
	refusal := &localtier.NotOwnerError{Shard: c.Shard}
	for i := range rows {
		if row := &rows[i]; !row.Closed && row.Address != "" && time.Now().Before(row.LeaseEnd) && (refusal.Owner == "" || row.Shard == c.Shard) {
			refusal.Owner = row.Address
		}
	}
	return refusal
}
