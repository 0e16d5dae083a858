package topics

import (
	"fmt"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// clientBroker is what a client takes to be one broker, and so sends its batches to over one
// connection at a time. The zero value is the whole writer.
type clientBroker struct {
	isShard bool
	shard   segment.Shard
}

// ProducingTo returns a session for a connection whose client takes one shard to be a broker.
func (s *Session) ProducingTo(shard segment.Shard) *Session {
	s = new(*s)
	s.addressed = clientBroker{isShard: true, shard: shard}
	return s
}

// checkLeads refuses a batch for another shard, even if this writer owns both. Otherwise a client
// with metadata from before a reshard could have a partition's batches in flight on two connections.
func (b clientBroker) checkLeads(p *partition) error {
	if shard := p.log.Chain().Shard; b.isShard && shard != b.shard {
		return fmt.Errorf("%w: broker %d leads the partition, not broker %d; refresh the metadata", localtier.ErrNotOwner, shard, b.shard)
	}
	return nil
}
