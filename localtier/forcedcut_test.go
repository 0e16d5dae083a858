package localtier

import (
	"bytes"
	"encoding/json"
	"testing"
)

func FuzzParseContact(f *testing.F) {
	for _, seed := range []string{`{"term":2,"lost_at":0,"after_lease":true}`, `{"term":2}`, `{"term":2,"lost_at":"x"}`, `{"term":2,`, `null`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		note := parseContact(b)
		if note.Term > 0 && (!json.Valid(b) || note.LostAt == 0 && !bytes.Contains(b, []byte("0"))) {
			t.Errorf("%q claims rows: %+v", b, note)
		}
		if again, err := json.Marshal(note); err != nil || parseContact(again) != note {
			t.Errorf("%+v is stored as %s: %v", note, again, err)
		}
	})
}
