package kafkaclient

import (
	"context"
	"errors"
	"hash/crc32"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func fetchResponse(batches []byte) *kmsg.FetchResponse {
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: batches}}}}}
}

func TestFetchPassesEmptyBatch(t *testing.T) {
	batch := kmsg.RecordBatch{FirstOffset: 5, LastOffsetDelta: 4, Magic: 2, Length: 49}
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	if records, next, err := decodeFetch(fetchResponse(batch.AppendTo(nil)), 3); len(records) != 0 || next != 10 || err != nil {
		t.Errorf("got %v, offset %d, %v", records, next, err)
	}
}

func TestEmptyResponsesTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		err := (&Cluster{timeout: time.Minute}).Retry(t.Context(), "fetching", func(context.Context) error {
			calls++
			_, _, err := decodeFetch(fetchResponse(nil), 3)
			return err
		})
		if !errors.Is(err, ErrEmptyResponse) || calls < 2 {
			t.Errorf("got %v after %d calls", err, calls)
		}
	})
}
