package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/protocol/kafkaclient"
)

const (
	concurrentTails = 8
	// tailOffsets is how far the search for a last record goes back over markers and aborted records.
	tailOffsets = 1024
)

// checkNotGrown looks for records that reached the source after their topic was finished.
func (r *run) checkNotGrown(ctx context.Context, topics topicSet) problems {
	found, checked := problems{}, topicSet{}
	for name, t := range topics {
		if t.lacksPartitions() {
			found[name] = errors.New("the source has got new partitions since the import finished; move its remaining clients to Strandline")
		} else {
			checked[name] = t
		}
	}
	starts, ends := r.source.offsets(ctx, checked, logStart), r.source.offsets(ctx, checked, lastStable)
	targetEnds := r.target.offsets(ctx, checked, lastStable)
	var mu sync.Mutex
	var running errgroup.Group
	running.SetLimit(concurrentTails)
	for name := range checked {
		running.Go(func() error {
			err := cmp.Or(starts[name].err, ends[name].err, targetEnds[name].err)
			for p := 0; err == nil && p < len(ends[name].value); p++ {
				err = r.checkTail(ctx, kafkaclient.PartitionID{Topic: name, Index: int32(p)}, starts[name].value[p], ends[name].value[p], targetEnds[name].value[p])
			}
			mu.Lock()
			defer mu.Unlock()
			found[name] = err
			return nil
		})
	}
	_ = running.Wait() // the errors are in found
	return found
}

// checkTail also compares the source's last record, because producers may have moved the target's end too.
// It finds nothing if the target has already deleted its record at that offset.
func (r *run) checkTail(ctx context.Context, id kafkaclient.PartitionID, start, end, targetEnd int64) error {
	grown := fmt.Errorf("the source has grown since the import finished: partition %d ends at offset %d, with records that the target lacks; "+
		"move its remaining producers to Strandline, and send those records again", id.Index, end)
	if end > targetEnd {
		return grown
	}
	last, err := r.source.lastRecord(ctx, id, start, end)
	if last == nil {
		return err
	}
	copies, _, err := r.target.Fetch(ctx, id, last.Offset)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return nil
	}
	if len(copies) == 0 || copies[0].Offset != last.Offset {
		return err
	}
	if !kafkaclient.NewRecord(last, true).Matches(kafkaclient.NewRecord(copies[0], true)) {
		return grown
	}
	return nil
}

func (c *cluster) lastRecord(ctx context.Context, id kafkaclient.PartitionID, start, end int64) (*kgo.Record, error) {
	for back, from := int64(1), end; from > start && back <= tailOffsets; back *= 2 {
		from = max(end-back, start)
		records, _, err := c.Fetch(ctx, id, from)
		if err != nil {
			return nil, err
		}
		if len(records) > 0 {
			return records[len(records)-1], nil
		}
	}
	return nil, nil
}
