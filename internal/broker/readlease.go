package broker

import (
	"context"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// ReadLeaseTime is how long a ReadLease lasts. Other processes rely on it, so it must never grow.
const ReadLeaseTime = time.Second

// ReadLease lets a partition's leader serve rows without asking the catalog. If a row had not been
// deleted when a lease began, no delete of it is acknowledged while the lease is valid: the leader
// revokes its leases first, and any other process waits until they have expired. The zero value is invalid.
type ReadLease struct {
	began       time.Time
	revocations uint64
}

// NewReadLease begins a lease. Call it before finding out which rows are live.
func (b *Broker) NewReadLease() ReadLease { return ReadLease{time.Now(), b.revocations.Load()} }

// LeaseValid reports whether a lease has neither expired nor been revoked.
func (b *Broker) LeaseValid(l ReadLease) bool { return b.LeaseValidAt(l, time.Now()) }

// LeaseValidAt is LeaseValid for a read that began at some time. A delete that another process
// acknowledges later is concurrent with that read.
func (b *Broker) LeaseValidAt(l ReadLease, began time.Time) bool {
	return l.revocations == b.revocations.Load() && began.Sub(l.began) < ReadLeaseTime
}

// endStreamLeases follows a trim or delete, and precedes its acknowledgement. It is deferred.
func (b *Broker) endStreamLeases(ctx context.Context, stream string, result *error) {
	if topic.PrefixOf(stream) != "" {
		b.endLeases(ctx, stream, *result == nil && !b.StreamLog(stream).Exists())
	}
}

// endPrefixLeases is endStreamLeases for a prefix.
func (e *epoch) endPrefixLeases(ctx context.Context, q PrefixDelete, result error) {
	ownsAll := true
	for shard := range segment.Shard(e.Shards()) {
		ownsAll = ownsAll && e.Owns(segment.Chain{Epoch: e.number, Shard: shard})
	}
	if !q.DryRun {
		e.endLeases(ctx, q.Prefix, result == nil && !q.OwnedOnly && !ownsAll)
	}
}

func (b *Broker) endLeases(ctx context.Context, name string, elsewhere bool) {
	affects := func(p topic.Prefix) bool {
		return p != "" && (strings.HasPrefix(name, string(p)) || strings.HasPrefix(string(p), name))
	}
	if affects(b.prefix.Get()) {
		b.revocations.Add(1)
	}
	if !elsewhere {
		return
	}
	if p, err := b.TopicPrefix(ctx); err != nil || affects(p) {
		_ = wakeup.Sleep(context.WithoutCancel(ctx), ReadLeaseTime) // it cannot fail
	}
}
