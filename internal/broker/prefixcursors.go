package broker

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// AuthorizePrefixCursor returns an error unless the caller has a scope for a cursor and every stream that its prefix can have.
func (s *Session) AuthorizePrefixCursor(scope string, id streamops.PrefixCursorID) error {
	return s.AuthorizeCursor(scope, streamops.CursorID{Stream: id.Prefix, Name: id.Name})
}

func (s *Session) checkPrefixCursor(scope string, id streamops.PrefixCursorID) error {
	return cmp.Or(s.AuthorizePrefixCursor(scope, id), id.Check(), s.CheckChange())
}

func (s *Session) checkMember(id streamops.PrefixCursorID, member string) error {
	return cmp.Or(s.checkPrefixCursor(access.Read, id), streamops.CheckMember(member))
}

// askingOwners returns a session that reads from other writers, however its request got here.
// Those reads are never forwarded, so they cannot form a loop.
func (s *Session) askingOwners() *Session {
	caller := s.caller
	caller.Forwarding = ForwardAllowed
	return s.As(caller)
}

func prefixCursorEvent(kind string, id streamops.PrefixCursorID, what string) event {
	return event{kind, id.Prefix, fmt.Sprintf("prefix cursor %q %s", id.Name, what)}
}

// AckPrefix advances a prefix cursor past the batch of a receipt; see streamops.Manager.AckPrefix.
func (s *Session) AckPrefix(ctx context.Context, id streamops.PrefixCursorID, member, receipt string) error {
	if err := s.checkMember(id, member); err != nil {
		return err
	}
	r, ok := streamops.ParseReceipt(receipt)
	if !ok {
		return fmt.Errorf("%w: ack %.64q is not valid; send the ack from the last line of a pull, unchanged", ErrInvalid, receipt)
	}
	return s.streams.AckPrefix(ctx, id, member, r)
}

// HeartbeatPrefix renews the lease of a member that is handling a batch.
func (s *Session) HeartbeatPrefix(ctx context.Context, id streamops.PrefixCursorID, member string) error {
	if err := s.checkMember(id, member); err != nil {
		return err
	}
	s.workers.touch(workerKey{id, member, s.caller.Token})
	if _, err := s.streams.LoadPrefixCursor(ctx, id); err != nil { // nothing would delete the lease
		return err
	}
	_, err := s.streams.RenewMember(ctx, id, member, streamops.Handling)
	return err
}

// LeavePrefix ends a member's lease, so that the others take its chains at once.
func (s *Session) LeavePrefix(ctx context.Context, id streamops.PrefixCursorID, member string) error {
	if err := s.checkMember(id, member); err != nil {
		return err
	}
	if w := s.workers.touch(workerKey{id, member, s.caller.Token}); w != nil {
		w.dismiss()
		select { // an abandoned pull must not renew the lease afterwards
		case <-w.closed:
			wakeup.Yield(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return s.streams.RemoveMember(ctx, id, member)
}

// ResetPrefixCursor creates or moves a prefix cursor, so that it continues at the first live rows or, with toEnd,
// after every acknowledged row. Batches in flight can no longer be acknowledged.
func (s *Session) ResetPrefixCursor(ctx context.Context, id streamops.PrefixCursorID, toEnd bool) (err error) {
	if err := s.checkPrefixCursor(access.Admin, id); err != nil {
		return err
	}
	var ends *streamops.Receipt
	what := "reset to the start"
	if toEnd {
		if ends, err = s.askingOwners().prefixEnds(ctx, id.Prefix); err != nil {
			return err
		}
		what = "reset to the end"
	}
	return s.record(ctx, prefixCursorEvent(eventCursorReset, id, what), s.streams.ResetPrefixCursor(ctx, id, ends))
}

// RemovePrefixCursor deletes a prefix cursor.
func (s *Session) RemovePrefixCursor(ctx context.Context, id streamops.PrefixCursorID) error {
	if err := s.checkPrefixCursor(access.Admin, id); err != nil {
		return err
	}
	return s.record(ctx, prefixCursorEvent(eventCursorDelete, id, "deleted"), s.streams.RemovePrefixCursor(ctx, id))
}

// countTime limits how long one chain can delay a measurement of lag.
const countTime = 5 * time.Second

// countPrefix is a streamops.PrefixCounter.
func (s *Session) countPrefix(ctx context.Context, prefix string, chain segment.Chain, from streamops.ShardPosition) (rows int64, first segment.Seq, _ error) {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	_, err := s.newPrefixTail(tailOptions{prefix: prefix, skipExpired: true, onlyCounts: true}, nil, chain, from).run(ctx, func(row *Row, _ *chainread.Read) error {
		rows, first = rows+1, cmp.Or(first, row.Seq)
		return nil
	})
	return rows, first, err
}

// DeliverToWriter is Deliver for a reader, which changes nothing itself. Any writer can serve the request,
// and those with the same key go to the same one while it has its shard.
func (s *Session) DeliverToWriter(ctx context.Context, key string, remote func(ctx context.Context, owner string) error) error {
	if !s.asksOwners() {
		return ErrReadOnly
	}
	return s.peers.deliver(ctx, s.caller, &Delivery{
		Chain: func(s *Session) segment.Chain {
			c := s.ChainOf(key)
			for tried := uint32(1); tried < s.Shards() && s.peers.recentOwner(ctx, c) == ""; tried++ {
				c.Shard = (c.Shard + 1) % segment.Shard(s.Shards())
			}
			return c
		},
		Local: func(*Session) error { return ErrReadOnly }, Remote: remote, Repeatable: true,
	})
}
