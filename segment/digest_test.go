package segment

import (
	"bytes"
	"reflect"
	"testing"
)

// Digests are stored, so their definition must never change.
func TestSumRowsIsStable(t *testing.T) {
	if got := SumRows("s", []Row{{Time: -1, Txn: []byte("t"), Payload: []byte("p")}, {}}); got != 0xd9ea1f5e82fd194 {
		t.Errorf("sum %#x", got)
	}
}

func FuzzProducerTable(f *testing.F) {
	d := RowsDigest{First: 3, Sum: 1 << 63, Assigned: -7}
	f.Add(AppendDigest(nil, d))
	for _, want := range []Start{
		{ID: 9, Base: 5, ProducersFrom: 2},
		{ID: 9, Base: 5, Producers: []Producer{{ID: "p", First: 3, Last: 4}}, Digests: []RowsDigest{d}},
	} {
		b, err := AppendStart(nil, &want)
		if err != nil {
			f.Fatal(err)
		}
		if got, err := DecodeStart(b); err != nil || !reflect.DeepEqual(got, want) {
			f.Fatalf("decoded %+v, %v, want %+v", got, err, want)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if d, err := DecodeDigest(b); err == nil && !bytes.Equal(AppendDigest(nil, d), b) {
			t.Errorf("digest %+v has two encodings", d)
		}
		if s, err := DecodeStart(b); err == nil {
			if again, err := AppendStart(nil, &s); err != nil || !bytes.Equal(again, b) {
				t.Errorf("start %+v does not round-trip: %v", s, err)
			}
		}
	})
}
