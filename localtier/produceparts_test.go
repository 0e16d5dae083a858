package localtier

import (
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func restamped(b topic.Batch) topic.Batch {
	for i := range b.Records {
		b.Records[i].Time += 1e9
	}
	return b
}

func TestPartitionCompletesALargeBatch(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	w := newWorld(t, 1)
	createTopic(t, w.cat)
	value := strings.Repeat("v", segment.MaxFrameBytes/2)
	large := sequenced(0, math.MaxInt32, "a", value, value, "b") // the sequence wraps
	wr := w.open("a")
	producesAt(t, wr, sequenced(0, math.MaxInt32, "a", value), 0) // what a crash after the first frame leaves
	abandon(t, wr)
	wr = w.open("b", steal)
	producesAt(t, wr, large, 0)
	endsAt(t, wr, 4)

	large.Producer.Sequence = 3
	producesAt(t, wr, large, 4)
	for i := range int32(partitions.RetriedBatches - 1) {
		producesAt(t, wr, sequenced(0, 7+i, "v"), int64(8+i))
	}
	abandon(t, wr)
	wr = w.open("c", steal)
	producesAt(t, wr, restamped(large), 4) // its two parts count as one batch
	large.Records[3].Value = []byte("other")
	refusesBatch(t, wr, large, topic.ErrSequence)
	refusesBatch(t, wr, sequenced(0, 11, "fits", value+value), ErrTooLarge)
	endsAt(t, wr, 12)
	w.mustClose(wr)
}

func TestPartitionRetryMayHaveNewTimestamps(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		a := f.start("a")
		producesAt(f.T, a.Writer, sequenced(0, 0, "v"), 0)
		producesAt(f.T, a.Writer, restamped(sequenced(0, 0, "v")), 0)
		noError(f.T, a.Close(f.Context()))
		f.remove(partition0)
		b := f.start("b", stealing)
		producesAt(f.T, b.Writer, restamped(sequenced(0, 0, "v")), -1)
		refusesBatch(f.T, b.Writer, sequenced(0, 0, "other"), topic.ErrSequence)
	})
}

func TestPartitionCutsABatchWhereTheLogDoes(t *testing.T) {
	t.Parallel()
	cut := func(size int) *partitions.Append {
		return partitions.CutBatch(partition0, "", sequenced(0, 0, "a", strings.Repeat("v", size)), new(topic.RowBuffer))
	}
	rows := cut(1).Rows
	largest := 1 + segment.MaxFrameBytes - headBytes - producerBytes - rowBytes(&rows[0]) - rowBytes(&rows[1])
	if fits, exceeds := len(cut(largest).Rest), len(cut(largest+1).Rest); fits != 0 || exceeds != 1 {
		t.Errorf("a full frame has %d further parts, and %d with one more byte; want 0 and 1", fits, exceeds)
	}
}

func TestRetriesAfterATakeoverAreVerifiedTogether(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		a := f.start("a")
		for i := range 4 {
			producesAt(f.T, a.Writer, sequenced(0, int32(i), "v"), int64(i))
		}
		noError(f.T, a.Close(f.Context()))
		b := f.start("b")
		endsAt(f.T, b.Writer, 4)
		proceed := make(chan struct{})
		var waiting atomic.Int64
		b.onVerb.Store(new(func(v verbs.Verb) {
			if v.Name == "Plan" {
				waiting.Add(1)
				select {
				case <-proceed:
				case <-time.After(time.Second):
					waiting.Add(-1)
				}
			}
		}))
		var all []topic.Pending
		for i, value := range []string{"v", "v", "v", "other"} {
			batch := sequenced(0, int32(i), value)
			pending, err := b.Topics().Enqueue(f.Context(), partition0, "", batch)
			noError(f.T, err)
			clear(batch.Records[0].Value) // a connection reuses its buffers
			all = append(all, pending)
		}
		if synctest.Wait(); waiting.Load() != 4 {
			f.Errorf("%d of 4 retries are being verified", waiting.Load())
		}
		close(proceed)
		for i, pending := range all[:3] {
			if offset, err := pending.Wait(f.Context()); err != nil || offset != int64(i) {
				f.Errorf("retry %d: offset %d, %v", i, offset, err)
			}
		}
		if _, err := all[3].Wait(f.Context()); !errors.Is(err, topic.ErrSequence) {
			f.Errorf("other records under a used sequence: %v", err)
		}
	})
}
