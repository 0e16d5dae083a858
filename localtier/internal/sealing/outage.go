package sealing

import "time"

// Each stored slot has to be absorbed once the catalog returns, and reads wait for all of them. So seals become
// less frequent as an outage lasts. Three minutes then leave about 230 slots, instead of 720.
const (
	intervalPerStoredSlot = 10 * time.Millisecond
	maxOutageInterval     = time.Second
)

// outageInterval is the least time between early seals, given the stored slots.
func (s *Sealer) outageInterval() time.Duration {
	return min(time.Duration(s.shard.StoredSlots())*intervalPerStoredSlot, maxOutageInterval)
}
