package kafka

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/server/memlimit"
)

func (c *testClient) createWide(name string, partitions int32) (id [16]byte) {
	return roundTrip[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: name, NumPartitions: partitions, ReplicationFactor: 1},
	}}).Topics[0].TopicID
}

// wideFetch starts a session.
func wideFetch(version int16, name string, partitions int32) *kmsg.FetchRequest {
	req := fetchOf(name, 0, 0)
	t := &req.Topics[0]
	req.Version, req.SessionEpoch, t.Partitions = version, newSessionEpoch, slices.Repeat(t.Partitions, int(partitions))
	for i := range partitions {
		t.Partitions[i].Partition = i
	}
	return req
}

func TestIdlePartitionsCostNoBytes(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	c, sizes := s.dial(t), map[int]bool{}
	for _, n := range []int32{5, 50} {
		name := fmt.Sprint("t", n)
		req := wideFetch(18, name, n)
		req.Topics[0].TopicID = c.createWide(name, n)
		eventually(t, "the partitions to be loaded", func() bool {
			resp := roundTrip[*kmsg.FetchResponse](c, req)
			req.SessionID = resp.SessionID
			return !slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.FetchResponseTopicPartition) bool { return p.HighWatermark != 0 })
		})
		c.produce(produceOf(name, -1, valueBatch("v")))
		req.Topics = nil
		eventually(t, "a response with only the record", func() bool { // the client does not advance
			req.SessionEpoch++
			resp := roundTrip[*kmsg.FetchResponse](c, req)
			if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || len(resp.Topics[0].Partitions[0].RecordBatches) == 0 {
				return false
			}
			sizes[len(resp.AppendTo(nil))] = true
			return true
		})
		wantGroupCode(t, "a repeated epoch", roundTrip[*kmsg.FetchResponse](c, req).ErrorCode, codeInvalidFetchSessionEpoch)
		req.SessionEpoch++
		wantGroupCode(t, "another connection", roundTrip[*kmsg.FetchResponse](s.dial(t), req).ErrorCode, codeFetchSessionIDNotFound)
		req.Version = 12
		wantGroupCode(t, "names instead of IDs", roundTrip[*kmsg.FetchResponse](c, req).ErrorCode, codeFetchSessionTopicIDError)
	}
	if len(sizes) != 1 {
		t.Errorf("response sizes: %v", sizes)
	}
}

func TestImplicitSessionListsEveryPartition(t *testing.T) {
	t.Parallel()
	const n = minImplicitPartitions + 2
	s := startServer(t, testOptions{})
	c, req := s.dial(t), wideFetch(12, "t", n)
	c.createWide("t", n)
	req.SessionEpoch = noSessionEpoch
	all := req.Topics[0].Partitions
	reversed := slices.Clone(all)
	slices.Reverse(reversed)
	for i, listed := range [][]kmsg.FetchRequestTopicPartition{all, all, reversed, all[1:], all, slices.Concat(all, all[:1])} {
		c.produce(produceOf("t", -1, valueBatch("v")))
		req.Topics[0].Partitions = listed
		eventually(t, "a full response in the request's order", func() bool {
			resp := roundTrip[*kmsg.FetchResponse](c, req)
			return resp.SessionID == 0 && slices.EqualFunc(listed, resp.Topics[0].Partitions, func(want kmsg.FetchRequestTopicPartition, got kmsg.FetchResponseTopicPartition) bool {
				if want.Partition == 0 {
					return got.Partition == 0 && got.HighWatermark == int64(i+1) && len(got.RecordBatches) > 0
				}
				return got.Partition == want.Partition && got.HighWatermark == 0 && len(got.RecordBatches) == 0
			})
		})
		if kept, repeats := s.memory.sessions.used.Load() > 0, len(listed) > n; kept == repeats {
			t.Errorf("request %d: a session is kept: %v", i, kept)
		}
	}
}

func TestSessionsStayWithinTheirMemory(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{Memory: memlimit.NewPool(24 << 20)}}) // as with --memory-limit 128MiB
	first, second, req := s.dial(t), s.dial(t), wideFetch(12, "t", 10_000)
	for _, c := range []*testClient{first, second} {
		if resp := roundTrip[*kmsg.FetchResponse](c, req); len(resp.Topics[0].Partitions) != 10_000 || (resp.SessionID != 0) != (c == first) {
			t.Fatalf("session %d with %d partitions", resp.SessionID, len(resp.Topics[0].Partitions))
		}
	}
	req.SessionID, req.SessionEpoch = roundTrip[*kmsg.FetchResponse](second, wideFetch(12, "t", 1)).SessionID, 1
	wantGroupCode(t, "a session that outgrows the memory", roundTrip[*kmsg.FetchResponse](second, req).ErrorCode, codeFetchSessionIDNotFound)
	req.Topics[0].Partitions[0].UnknownTags.Set(9, nil)
	first.send(req)
	first.wantClosed()
	eventually(t, "the sessions to end", func() bool { return s.memory.sessions.used.Load() == 0 })
}

func FuzzPlainFetch(f *testing.F) {
	for version := int16(4); version <= 18; version++ {
		body := wideFetch(version, "t", 3).AppendTo(nil)
		if f.Add(body, uint8(version-4)); !plainFetch(reader{rest: body}, version) {
			f.Errorf("version %d is refused", version)
		}
	}
	f.Fuzz(func(t *testing.T, body []byte, version uint8) {
		req := &kmsg.FetchRequest{Version: 4 + int16(version%15)}
		if !plainFetch(reader{rest: body}, req.Version) || req.ReadFrom(body) != nil {
			return
		}
		for _, topic := range req.Topics {
			if len(topic.Partitions) == 0 || topic.UnknownTags.Len()+topic.Partitions[0].UnknownTags.Len() > 0 {
				t.Errorf("accepted %+v", topic)
			}
		}
	})
}

// BenchmarkFetch reads 220-byte records from the leader's disk. The client discards them.
func BenchmarkFetch(b *testing.B) {
	for _, perBatch := range []int{70, 2200} {
		b.Run(fmt.Sprint(perBatch, " records per batch"), func(b *testing.B) {
			c := startServer(b, testOptions{}).dial(b)
			c.createTopic("t")
			batch := batchOf(nil, slices.Repeat([]kmsg.Record{{Key: make([]byte, 10), Value: make([]byte, 210)}}, perBatch)...)
			const records = 154_000
			for i := records / perBatch; i > 0; i-- {
				acks := int16(1)
				if i%5 == 1 { // a default producer has five batches in an upload
					acks = -1
				}
				c.produce(produceOf("t", acks, batch))
			}
			var offsets []int64
			for at := int64(0); at < records; at += int64(len(recordsOf(b, c.fetch(fetchOf("t", at, 0)).RecordBatches))) {
				offsets = append(offsets, at)
			}
			b.SetBytes(records * 220)
			buf := make([]byte, 2<<20)
			for b.Loop() {
				for _, at := range offsets {
					c.send(fetchOf("t", at, 0))
					must(io.ReadFull(c, buf[:4]))
					must(io.ReadFull(c, buf[:binary.BigEndian.Uint32(buf)]))
				}
			}
		})
	}
}
