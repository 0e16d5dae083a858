package strandline_test

import (
	"context"
	"errors"
	"iter"
	"math"
	"reflect"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

func TestKafkaFieldsInEveryPackage(t *testing.T) {
	t.Parallel()
	const partition, plain = "topics/t/0", "other/t/0"
	ctx, dir := t.Context(), t.TempDir()
	db := open(t, strandline.Options{Dir: dir, Shards: 1})
	n, err := node.Open(ctx, node.Config{Dir: dir}, node.ModeWrite)
	noError(t, err)
	defer func() { noError(t, n.Close()) }()
	_, err = topic.RecordPrefix(ctx, n.Catalog, "")
	noError(t, err)

	want := []*strandline.KafkaRecord{
		{Offset: 0, Timestamp: 1000},
		{Offset: 1, Timestamp: -1, Key: []byte{}, Tombstone: true},
		{Offset: 2, Timestamp: math.MaxInt64, Key: []byte{0xff}, Headers: []segment.KafkaHeader{
			{Key: "h"}, {Key: "h", Value: []byte{}}, {Key: "\xfe", Value: []byte{0xfd}}, {Value: []byte("text")},
		}},
	}
	for _, w := range want {
		r := topic.Record{Key: w.Key}
		r.SetTimestamp(w.Timestamp)
		if !w.Tombstone {
			r.Value = []byte{}
		}
		for _, h := range w.Headers {
			r.Headers = append(r.Headers, topic.Header(h))
		}
		_, err = db.AppendRows(ctx, partition, []strandline.Record{{Time: r.Time, Txn: r.Explicit()}}, strandline.AppendOptions{})
		noError(t, err)
		_, err = db.AppendRows(ctx, plain, []strandline.Record{r.Row()}, strandline.AppendOptions{})
		noError(t, err)
	}
	none := make([]*strandline.KafkaRecord, len(want))
	check := func(name string, rows func(context.Context, string, strandline.ReadOptions) iter.Seq2[strandline.Row, error]) {
		for i, c := range []struct {
			stream  string
			options strandline.ReadOptions
			want    []*strandline.KafkaRecord
			err     error
		}{
			{stream: partition, want: want},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(1))}, want: want[1:]},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(1)), Follow: true, Limit: 2}, want: want[1:]},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(3))}},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(4))}, err: client.ErrInvalid},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(0)), Tail: 1}, err: client.ErrConfig},
			{stream: plain, want: none},
			{stream: plain, options: strandline.ReadOptions{Offset: new(int64(0))}, err: client.ErrInvalid},
		} {
			var got []*strandline.KafkaRecord
			var failure error
			for row, err := range rows(ctx, c.stream, c.options) {
				failure = err
				if err == nil {
					got = append(got, row.Kafka)
				}
			}
			if !reflect.DeepEqual(got, c.want) || !errors.Is(failure, c.err) {
				t.Errorf("%s, case %d: got %+v, %v", name, i, got, failure)
			}
		}
	}
	check("library", db.Rows)
	check("client", db.Client().Rows)
	noError(t, db.Close())
	check("read-only library", open(t, strandline.Options{Dir: dir, ReadOnly: true}).Rows)

	reader, err := coldload.New(n.Catalog, n.Classes, coldload.Config{})
	noError(t, err)
	for stream, want := range map[string][]*strandline.KafkaRecord{partition: want, plain: none} {
		var got []*strandline.KafkaRecord
		for row, err := range reader.Rows(ctx, stream, segment.Pos{}, segment.Pos{}) {
			noError(t, err)
			fields, err := reader.Kafka(ctx, stream, row.Clone())
			noError(t, err)
			got = append(got, fields)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("coldload, %s: got %+v", stream, got)
		}
	}
}
