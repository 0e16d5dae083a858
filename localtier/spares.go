package localtier

import (
	"slices"
	"sync"
)

// spareShards is how many shards of a writer keep spare segment files: 256 MiB in all on
// default settings.
const spareShards = 2

// spareKeepers lists the shards that may keep spare files, least recently busy first.
type spareKeepers struct {
	mu     sync.Mutex
	shards []*shardLog
}

// add makes s the most recent keeper and returns the shard that it displaces, or nil.
func (k *spareKeepers) add(s *shardLog) (displaced *shardLog) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.shards = append(slices.DeleteFunc(k.shards, func(x *shardLog) bool { return x == s }), s)
	if len(k.shards) > spareShards {
		displaced, k.shards = k.shards[0], k.shards[1:]
	}
	return displaced
}

// remove forgets a shard that is about to close.
func (k *spareKeepers) remove(s *shardLog) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.shards = slices.DeleteFunc(k.shards, func(x *shardLog) bool { return x == s })
}

// boundSpares enforces the writer's limit after this shard may have gained spare files.
func (s *shardLog) boundSpares() {
	if s.wal.Spares() == 0 {
		return
	}
	if other := s.limits.spares.add(s); other != nil {
		if err := other.wal.DropSpares(); err != nil {
			other.NoteFailure("remove spare files", err)
		}
	}
}
