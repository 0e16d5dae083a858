package segment

import (
	"bytes"
	"slices"
	"testing"
)

// sentFrame has ten equal rows.
func sentFrame(first Seq, sent int64) []byte {
	b := Batch{Stream: "s", First: first, Producer: "p", SentBytes: sent, Rows: slices.Repeat([]Row{{Payload: []byte("row")}}, 10)}
	frame, _ := BeginFrame(nil)
	frame = must(AppendBatch(frame, &b))
	sealFrame(frame, KindBatch)
	return frame
}

func TestBytesSentFollowTheirRows(t *testing.T) {
	whole := slices.Concat(sentFrame(1, 1000), sentFrame(11, 50))
	cut, _, err := CutRows(whole, 8, 20)
	if err != nil {
		t.Fatal(err)
	}
	cleaned, _, err := CleanFrames(nil, whole, func(r *Row) bool { return r.Seq%2 == 0 })
	if err != nil {
		t.Fatal(err)
	}
	for want, raw := range map[int64][]byte{1050: whole, 350: cut, 525: cleaned, 0: slices.Concat(whole, sentFrame(21, 0))} {
		c := Chunk{Stream: "s", Epoch: 1}
		c.SetTally(must(TallyFrames(raw)))
		stored := must(EncodeChunk(new([]byte), &c, raw))
		footer := must(DecodeFooter(must(EncodeFooter(&Footer{Kind: ObjStream, Chunks: []Chunk{c}}))))
		entry := &footer.Chunks[0]
		if inFrames := sentBytesOf(must(DecodeChunk(entry, stored))); entry.SentBytes != want || inFrames != want {
			t.Errorf("the footer has %d bytes and the frames %d, want %d", entry.SentBytes, inFrames, want)
		}
	}
}

func FuzzBytesSent(f *testing.F) {
	f.Add(sentFrame(1, maxSentBytes))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if sentBytesOf(raw) == 0 {
			return
		}
		payload := raw[FrameHeaderBytes:FrameLen(raw)]
		b, err := DecodeBatch(payload)
		if err != nil || payload[0]&^(batchHasProducer|batchHasSent) != 0 {
			return
		}
		if again := must(AppendBatch(nil, &b)); !bytes.Equal(again, payload) {
			t.Errorf("%x is encoded again as %x", payload, again)
		}
	})
}
