package stranded

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
)

func FuzzDecodeForced(f *testing.F) {
	for _, target := range []Target{Name("ab"), Prefix("a"), prefixKeys, prefixKeys + "9-"} {
		f.Add([]byte(`{"state":"committed","shards":1,"cut":{"term":1,"before":2},"target":"`+target+`"}`), "ab")
	}
	f.Add([]byte(`{"state":"committed","shards":4000000000}`), "")
	f.Add([]byte(`{"shards":1}`), "")
	f.Fuzz(func(t *testing.T, value []byte, stream string) {
		got, err := decodeForced(&catalog.StateRecord{Value: value})
		if err != nil {
			if !errors.Is(err, catalog.ErrCorrupt) {
				t.Error(err)
			}
			return
		}
		if got.State == "" || got.Shards > catalog.MaxShards {
			t.Errorf("accepted %s", value)
		}
		if got.Matches(stream) && got.Target != Name(stream) && got.Target != Prefix(prefixFor(stream, string(got.Target))) {
			t.Errorf("%s matches %q", got.Target, stream)
		}
		if _, err := json.Marshal(got); err != nil {
			t.Errorf("%s cannot be stored again: %v", value, err)
		}
	})
}
