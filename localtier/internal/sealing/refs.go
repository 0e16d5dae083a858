package sealing

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/streams/reflimit"
)

// CountRefs adds a registered or stored slot to the backlog that paces the shard's early seals.
// transitBytes is the size of the shard's uncompacted slots, including this one.
func (s *Sealer) CountRefs(slot absorb.Standing, transitBytes int64) {
	streams := make([]string, len(slot.Footer.Chunks))
	for i := range streams {
		streams[i] = slot.Footer.Chunks[i].Stream
	}
	s.refs.Add(s.opts.RefLimits, reflimit.Slot{Streams: streams, Bytes: slot.Info.Size, TransitBytes: transitBytes}, time.Now())
	if warning := s.RefWarning(); warning != "" {
		s.opts.Budget.refWarning.Do(func() {
			s.Logger.Warn("uploading less often, to limit the catalog's load", "chain", s.Chain.String(), "reason", warning)
		})
	}
}

// RefWarning is ShardStatus.RefWarning. All shards have the same text, so that status prints it once.
func (s *Sealer) RefWarning() string {
	if s.refs.Interval(time.Now()) <= s.Window() {
		return ""
	}
	remedy := "turn mirroring on (strandline mirror enable)"
	if s.MirrorTable.Known() == mirrortable.Enabled {
		remedy = "use ack=mirrored within --mirror-rate"
	}
	return fmt.Sprintf("busy partitions or streams add refs to the catalog faster than they are compacted, so uploads wait for up to %v; "+
		"start or add an auditor, give the database more CPU, %s, or use fewer partitions", reflimit.MaxInterval, remedy)
}
