package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/memlimit"
)

const (
	// MaxTotalPartitions bounds the partitions of all topics together.
	MaxTotalPartitions = 100_000
	// heapPerPartition lowers that for a writer with little memory. It is 8 KiB of --memory-limit.
	heapPerPartition = 6 << 10
)

// ErrPartitionLimit means that the deployment cannot have more partitions. It is also ErrPartitions.
var ErrPartitionLimit = fmt.Errorf("%w: the deployment's limit is reached", ErrPartitions)

// partitionLimit returns how many partitions a writer can list and lead.
func partitionLimit(heap memlimit.Heap) int {
	return max(int(heap.Share(1, MaxTotalPartitions*heapPerPartition)/heapPerPartition), MaxPartitions)
}

// partitionCount applies the limit to one transaction. A transaction that adds partitions replaces
// topicsChangedKey conditionally, and stores the new total there, which saves the next one a listing.
type partitionCount struct {
	limit        int // 0 until it is read
	total, added int
	planned      int  // by the dry runs of imports, whose topics must fit together
	listed       bool // total is from a listing
	version      int64
	err          error
}

func (c *partitionCount) read(ctx context.Context, s *Service) error {
	announced, err := topic.ReadAnnouncements(ctx, s.broker.State())
	if c.limit = announced.PartitionLimit(cmp.Or(s.options().PartitionLimit, MaxTotalPartitions)); err != nil {
		return err
	}
	changed, err := s.broker.State().GetState(ctx, topicsChangedKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	c.version = changed.Version
	_, total, _ := strings.Cut(string(changed.Value), " ")
	if c.total, err = strconv.Atoi(total); err != nil {
		return c.list(ctx, s)
	}
	return nil
}

func (c *partitionCount) list(ctx context.Context, s *Service) error {
	d, err := s.Directory(ctx)
	if err == nil {
		c.total, c.listed = d.partitions, true
	}
	return err
}

// check returns ErrPartitionLimit unless a topic can get n more partitions.
func (c *partitionCount) check(ctx context.Context, s *Service, name string, n int) error {
	if c.limit == 0 {
		c.err = c.read(ctx, s)
	}
	fits := func() bool { return c.total+c.added+c.planned+n <= c.limit }
	if c.err == nil && !fits() && !c.listed { // after a rebuild, the stored total can include lost topics
		c.err = c.list(ctx, s)
	}
	if c.err != nil || fits() {
		return c.err
	}
	advice := "delete topics, or use fewer partitions"
	if c.limit < MaxTotalPartitions {
		advice = "delete topics, or raise --memory-limit on every Kafka writer by 8 KiB per partition"
	}
	return fmt.Errorf("%w: it has %d of %d partitions, and topic %q needs %d more; %s", ErrPartitionLimit, c.total+c.added+c.planned, c.limit, name, n, advice)
}

// announce replaces announceChange in the transaction.
func (c *partitionCount) announce(s *Service) catalog.StateChange {
	change := s.announceChange()
	if c.added > 0 {
		change.Value, change.Expect = fmt.Appendf(change.Value, " %d", c.total+c.added), c.version
	}
	return change
}
