package transactions

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

const repartitionTopic = "app-users-repartition"

func (c *writer) repartitionIn(shard segment.Shard) topics.Partition {
	prefix, p := sitetest.Must(c.broker.TopicPrefix(c.w.T.Context()))(c.w.T), topics.Partition{Topic: repartitionTopic}
	for segment.ShardOf(prefix.Stream(p.Topic, p.Index), 2) != shard {
		p.Index++
	}
	return p
}

func (c *writer) produceMirrored(p topics.Partition) {
	request := topics.Produce{Topic: p.Topic, Partition: p.Index, Batch: topic.Batch{Records: []topic.Record{{Time: time.Now().UnixNano()}}}}
	pending := sitetest.Must(c.topics.For(c.caller).Produce(c.w.T.Context(), request))(c.w.T)
	sitetest.Must(pending.Wait(c.w.T.Context()))(c.w.T)
}

func TestRepartitionedRecordsOutlastTransactionsThatCanBeUndone(t *testing.T) {
	withTwoWriters(t, func(w *world, c, leader *writer, own, other segment.Shard) {
		w.SegmentAge = time.Hour
		c, leader = c.restart(own), leader.restart(other)
		c.createTopic(repartitionTopic, 8)
		ctx, producer, input := w.T.Context(), c.init("a"), c.repartitionIn(own)
		process := func() txn.Number {
			c.produceMirrored(input)
			n := c.beginIn(producer, other)
			leader.produceMirrored(c.repartitionIn(other))
			w.Must(c.commit(producer))
			return n
		}
		deleteBefore := func(offset int64) (int64, error) { return c.topics.For(c.caller).DeleteRecords(ctx, input, offset) }
		start := func() int64 { return sitetest.Must(deleteBefore(0))(w.T) }
		upload := func() {
			if err := leader.process.Log.Flush(ctx); err != nil {
				w.T.Error(err)
			}
		}
		process() // a shard's first rows are uploaded at once
		time.Sleep(time.Second)

		process()
		for range 2 {
			w.Want(sitetest.ErrOf(deleteBefore(2)), broker.ErrUnpublished)
			equal(w, start(), 0)
		}

		upload()
		last := process()
		w.Want(sitetest.ErrOf(deleteBefore(3)), broker.ErrUnpublished)
		equal(w, start(), 2)

		time.AfterFunc(10*time.Second, upload)
		w.Must(sitetest.ErrOf(deleteBefore(3)))
		equal(w, start(), 3)
		equal(w, w.inBucket(last), true)
	})
}
