package mirroring

import (
	"cmp"
	"time"
)

// pacedShare is below lightShare, so that callers who keep to it bring their shards back from the bucket.
const pacedShare = 0.7

// Capacity is what the sender has measured. See localtier.Capacity.
type Capacity struct {
	Sustained, Speed float64
	RoundTrip        time.Duration
}

// Capacity is safe for concurrent use.
func (m *Sender) Capacity() Capacity { return *m.budget.capacity.Load() }

func (b *mirrorBudget) publishCapacity() {
	expansion := 1.0
	if b.stored >= 1 {
		expansion = max(b.raw/b.stored, 1)
	}
	b.capacity.Store(&Capacity{
		Sustained: pacedShare * b.limit() * expansion, Speed: cmp.Or(b.database.best(), unmeasuredSpeed), RoundTrip: b.database.roundTrip,
	})
}

// unmeasuredSpeed is that of an ordinary database.
const unmeasuredSpeed = 64 << 20
