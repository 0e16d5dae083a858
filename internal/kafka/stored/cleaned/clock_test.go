package cleaned

import (
	"testing"
	"time"
)

func TestTombstonesTakeTheLaterClock(t *testing.T) {
	at := time.Unix(1e9, 0)
	for _, ahead := range []time.Duration{-time.Hour, time.Hour} {
		p := Progress{At: at}
		p.AddTombstones(time.Minute, at.Add(ahead))
		if got := p.Tombstones[0].Cleaned.Sub(at); got != max(ahead, 0) {
			t.Errorf("with the local clock %v ahead, the cleaning counts from %v later", ahead, got)
		}
	}
}
