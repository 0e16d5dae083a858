package segment

import (
	"bytes"
	"testing"
)

func FuzzProducerRecord(f *testing.F) {
	seed, err := EncodeProducerRecord(ProducerRecord{
		Segment: 3, UUID: UUID{1}, Producers: []Producer{{ID: "p", Sequence: 7, First: 1, Last: 2}}, Digests: []RowsDigest{{First: 1, Sum: 9}},
	})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(seed[:len(seed)/2])
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := DecodeProducerRecord(b)
		if err != nil {
			if !IsStructural(err) || bytes.Equal(b, seed) {
				t.Fatal(err)
			}
			return
		}
		if again, err := EncodeProducerRecord(*r); err != nil || !bytes.Equal(again, b) {
			t.Errorf("%q encodes as %q, %v", b, again, err)
		}
	})
}
