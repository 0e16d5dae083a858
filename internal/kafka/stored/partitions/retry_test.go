package partitions

import (
	"errors"
	"math"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func TestOnlyTheLastBatchesCanBeRetried(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	for i := range int32(RetriedBatches + 1) {
		l.producesAt(sequenced(0, i, "v"), int64(i))
	}
	for i := range int32(RetriedBatches) {
		l.producesAt(sequenced(0, i+1, "v"), int64(i+1))
	}
	l.refuses(sequenced(0, 0, "v"), topic.ErrSequence)
	l.refuses(sequenced(0, 1, "other"), topic.ErrSequence)
	l.refuses(sequenced(0, 1, "v", "v"), topic.ErrSequence)
}

func TestANewEpochStartsAtZeroAndFencesTheOldOne(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	l.producesAt(sequenced(0, 0, "v"), 0)
	l.refuses(sequenced(1, 1, "v"), topic.ErrSequence)
	l.producesAt(sequenced(1, 0, "v"), 1)
	l.refuses(sequenced(0, 1, "v"), topic.ErrProducerEpoch)
}

func TestAReplacedOwnerDoesNotRefuseASequence(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	l.producesAt(sequenced(1, 0, "v"), 0)
	l.notOwner = errors.New("another writer owns the shard")
	l.refuses(sequenced(1, 5, "v"), l.notOwner)
	l.refuses(sequenced(0, 1, "v"), l.notOwner)
}

func TestOnlySalvageCanFillAGapInSequences(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	l.producesAt(sequenced(0, 0, "v"), 0)
	l.refuses(sequenced(0, 3, "v"), topic.ErrSequence)
	l.salvagedSequence = 3
	l.producesAt(sequenced(0, 3, "v"), 1)
}

func TestADeletedBatchIsRecognisedByItsDigest(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	b := sequenced(0, 0, "v")
	l.producesAt(b, 0)
	l.deleted = 1
	l.producesAt(b, -1)
	l.refuses(sequenced(0, 0, "other"), topic.ErrSequence)

	// Release 0.3.0 stored the sum of the unnumbered rows.
	l.producers[cut(b).ProducerName].Digest.Sum = segment.SumRows(partition, topic.Rows(b.Records, &topic.Link{Records: 1}))
	l.producesAt(b, -1)
}

func TestSequencesAreOrderedAcrossTheWrap(t *testing.T) {
	t.Parallel()
	kafka := producerName("", 1, partition)
	for _, c := range []struct {
		producer string
		a, b     uint64
		want     bool
	}{
		{kafka, math.MaxInt32, 3, true},
		{kafka, 3, math.MaxInt32, false},
		{kafka, 9, 1 << epochShift, true},
		{"native", math.MaxInt32, 3, false},
	} {
		if got := NotAfter(c.producer, c.a, c.b); got != c.want {
			t.Errorf("NotAfter(%q, %d, %d) = %t", c.producer, c.a, c.b, got)
		}
	}
}

func TestNoBatchOvertakesAFirstOneThatTheDiskRefused(t *testing.T) {
	t.Parallel()
	for _, start := range []int32{0, 70} { // a producer whose entry has expired starts anywhere
		l := newFakeLog(t)
		refuseFirst := func() {
			l.producesAt(sequenced(0, start, "a"), 0)
			l.rows = nil
			clear(l.producers)
			l.shard.RollBack(1)
		}
		refuseFirst()
		l.refuses(sequenced(0, start+1, "b"), topic.ErrSequence)
		refuseFirst()
		l.producesAt(sequenced(1, 0, "c"), 0)
		l.producesAt(sequenced(1, 1, "d"), 1)
	}
}
