package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// tailOffsets is how far the search for a last record goes back over markers and aborted records.
const tailOffsets = 1024

// tail has a partition's bounds in the source, and its end in the target.
type tail struct{ start, end, targetEnd int64 }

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
	maps.Copy(found, inParallel(r.target, sortedKeys(checked), func(t target, name string) error {
		err := cmp.Or(starts[name].err, ends[name].err, targetEnds[name].err)
		for p := 0; err == nil && p < len(ends[name].value); p++ {
			at := tail{starts[name].value[p], ends[name].value[p], targetEnds[name].value[p]}
			err = t.checkTail(ctx, r.source, kafkaclient.PartitionID{Topic: name, Index: int32(p)}, at)
		}
		return err
	}))
	return found
}

// checkTail also compares the source's last record, because producers may have moved the target's end too.
// It finds nothing if the target has already deleted its record at that offset.
func (t target) checkTail(ctx context.Context, source *cluster, id kafkaclient.PartitionID, at tail) error {
	grown := fmt.Errorf("the source has grown since the import finished: partition %d ends at offset %d, with records that the target lacks; "+
		"move its remaining producers to Strandline, and send those records again", id.Index, at.end)
	if at.end > at.targetEnd {
		return grown
	}
	last, err := source.lastRecord(ctx, id, at.start, at.end)
	if last == nil {
		return err
	}
	copies, _, err := t.Fetch(ctx, id, last.Offset)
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

func (c *cluster) lastRecord(ctx context.Context, id kafkaclient.PartitionID, start, end int64) (last *kgo.Record, _ error) {
	for back, from := int64(1), end; last == nil && from > start && back <= tailOffsets; back *= 2 {
		searched := from
		from = max(end-back, start)
		for offset := from; offset < searched; { // a response can end early
			records, next, err := c.Fetch(ctx, id, offset)
			if err != nil {
				return nil, err
			}
			if len(records) > 0 {
				last = records[len(records)-1]
			}
			offset = next
		}
	}
	return last, nil
}
