package relayobject

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
)

func FuzzParse(f *testing.F) {
	const valid = "relay/000102030405060708090a0b0c0d0e0f"
	for _, key := range []string{valid, valid + "0", valid[:36], valid[6:], "x/" + valid, Prefix, Prefix + strings.ToUpper(valid[6:]), "relay/../meta/strandline"} {
		f.Add(key)
	}
	shape := regexp.MustCompile(`^relay/[0-9a-f]{32}$`)
	f.Fuzz(func(t *testing.T, key string) {
		id, ok := Parse(key)
		if ok != shape.MatchString(key) || ok && id.Key() != key {
			t.Fatalf("Parse(%q) = %x, %v", key, id, ok)
		}
		copy(id[:], key)
		if back, _ := Parse(id.Key()); back != id || objstore.CheckKey(id.Key()) != nil {
			t.Fatalf("ID %x has the invalid key %q", id, id.Key())
		}
	})
}

func TestStoreIsTheFirstStandardBucket(t *testing.T) {
	first, other := new(objstore.Store), new(objstore.Store)
	if got, err := Store(objstore.Classes{"express": {other}, "standard": {first, other}}); got != first || err != nil {
		t.Errorf("got %p, %v; want %p", got, err, first)
	}
	if _, err := Store(objstore.Classes{"express": {other}}); !errors.Is(err, objstore.ErrInvalid) {
		t.Errorf("without a standard bucket: %v", err)
	}
}
