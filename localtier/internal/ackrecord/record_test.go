package ackrecord

import (
	"encoding/json"
	"testing"
)

func FuzzDecodeAckRecord(f *testing.F) {
	f.Add([]byte(`{"version":1,"from":7,"term":2,"server":{"session":"s"}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := decode(b)
		if r == nil {
			return
		}
		encoded, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		if again := decode(encoded); again == nil || *again != *r {
			t.Errorf("%+v was decoded again as %+v", r, again)
		}
	})
}
