package partitions

import (
	"context"
	"math"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// Topics is what a writer knows about topics. Its shards share it.
type Topics struct {
	witness  Witness
	prefix   topicPrefix
	policies topicPolicies
	starts   startQueue
}

// Witness returns the values of the writer's last poll of the catalog, without I/O.
type Witness interface {
	TopicPrefix() string
	// Compacted changes whenever a topic becomes compacted, or begins an import.
	Compacted() string
	// AbortFence is an encoded cleaned.Fence.
	AbortFence() []byte
}

// NewTopics starts with what the witness knows.
func NewTopics(w Witness) *Topics {
	t := &Topics{witness: w}
	t.prefix.turn = make(chan struct{}, 1)
	t.Refresh()
	return t
}

// Refresh takes the prefix from the witness. Call it after each poll.
func (t *Topics) Refresh() { t.prefix.Set(topic.Prefix(t.witness.TopicPrefix())) }

// Prefix is the writer's knowledge of the prefix of all partitions.
func (t *Topics) Prefix() *topic.PrefixCache { return &t.prefix.PrefixCache }

// topicPrefix is the recorded prefix. A writer receives it with each poll of the witness, and looks
// it up in between only for the first append that it could affect.
type topicPrefix struct {
	topic.PrefixCache
	turn chan struct{} // held during a lookup
	// lookedUp has a bit for the hash of each possible prefix that had its lookup. So streams that
	// only look like partitions cost at most 64 queries in the writer's life.
	lookedUp atomic.Uint64
}

// lookUp leaves a failure to the polls, because local appends must continue during a catalog outage.
func (t *topicPrefix) lookUp(ctx context.Context, o *Options, possible topic.Prefix) error {
	bit := uint64(1) << (xxhash.Sum64String(string(possible)) % 64)
	if t.lookedUp.Load()&bit != 0 {
		return nil
	}
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if t.lookedUp.Load()&bit == 0 {
		ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), o.extend(queryTimeout))
		defer cancel()
		if _, err := t.Load(ctx, o.State); err != nil {
			bit = math.MaxUint64
		}
		t.lookedUp.Or(bit)
	}
	return nil
}
