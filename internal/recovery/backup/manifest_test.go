package backup

import (
	"bytes"
	"compress/gzip"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/segment"
)

// storedDifference is a manifest of version 1, which every later release must read.
const storedDifference = `{"version":1,"id":"20270102T052130-250Z-000000000002","base":"20270102T052030-000Z-000000000001",` +
	`"deployment":"00000000-0000-0000-0000-000000000007","generation":1,"began":"2027-01-02T05:21:30.25Z","finished":"2027-01-02T05:21:31Z",` +
	`"buckets":[{"class":"standard","name":"s3://a"},{"class":"express","name":"s3://b"}],"objects":3,"bytes":12,"copied_objects":2,"copied_bytes":9,` +
	`"damaged":[{"key":"c","reason":"r","replaced":true}],"witness":{"generation":1,"count":2,"nonce":"n"}}
{"key":"a","removed":true}
{"key":"b","size":4,"etag":"b2"}
{"key":"b","bucket":1,"size":5,"etag":"b3"}
`

func storedBase() []snapshot.Object {
	return []snapshot.Object{{Key: "a", Size: 1, ETag: "a1"}, {Key: "b", Size: 2, ETag: "b1"}, {Key: "c", Size: 3, ETag: "c1"}}
}

func gzipped(text string) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write([]byte(text))
	_ = z.Close()
	return b.Bytes()
}

func TestStoredFormat(t *testing.T) {
	body := gzipped(storedDifference)
	m, err := decodeManifest(body, storedBase())
	if err != nil {
		t.Fatal(err)
	}
	want := []snapshot.Object{{Key: "b", Size: 4, ETag: "b2"}, {Bucket: 1, Key: "b", Size: 5, ETag: "b3"}, storedBase()[2]}
	if !slices.Equal(m.Objects, want) {
		t.Errorf("got the objects %v", m.Objects)
	}
	if again, err := encodeManifest(m, storedBase()); err != nil || !bytes.Equal(again, body) {
		t.Errorf("the encoding has changed: %v", err)
	}
	if id := NewID(m.Began.Add(time.Microsecond), segment.UUID{15: 2}); id != m.ID {
		t.Errorf("got the ID %s", id)
	}
	if e, ok := parseEntry(m.Entry().Key()); !ok || e != m.Entry() || !e.Began.Equal(m.Began) {
		t.Errorf("got the entry %v", e)
	}
	if key := DataKey(snapshot.Object{Key: "seg/x", ETag: "abc"}); key != "data/seg/x.ba7816bf8f01cfea" {
		t.Errorf("got the key %s", key)
	}
	for n := range body {
		if _, err := decodeManifest(body[:n], storedBase()); err == nil {
			t.Fatalf("the first %d bytes were accepted", n)
		}
	}
}

func TestInvalidManifests(t *testing.T) {
	for name, edit := range map[string][2]string{
		"newer":      {`"version":1`, `"version":2`},
		"no version": {`"version":1,`, ""},
		"count":      {`"objects":3`, `"objects":4`},
		"bucket":     {`"bucket":1`, `"bucket":2`},
		"duplicate":  {`"bucket":1,`, ""},
		"path":       {`"b","bucket"`, `"b/../x","bucket"`},
		"other base": {`"key":"a"`, `"key":"aa"`},
	} {
		_, err := decodeManifest(gzipped(strings.Replace(storedDifference, edit[0], edit[1], 1)), storedBase())
		if err == nil || errors.Is(err, segment.ErrVersion) != (name == "newer") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func FuzzManifest(f *testing.F) {
	f.Add(storedDifference)
	f.Add(string(gzipped(storedDifference)))
	f.Add("snapshots/20270102T052130-250Z-000000000002.full")
	f.Fuzz(func(t *testing.T, text string) {
		if e, ok := parseEntry(text); ok && e.Key() != text {
			t.Fatalf("got the entry %v", e)
		}
		for _, body := range [][]byte{[]byte(text), gzipped(text)} {
			m, err := decodeManifest(body, storedBase())
			if err != nil {
				continue
			}
			m.Began, m.Finished = time.Time{}, time.Time{} // in UTC, a year can be out of range
			full, err := encodeManifest(m, nil)
			if err != nil {
				t.Fatal(err)
			}
			if again, err := decodeManifest(full, nil); err != nil || !slices.Equal(again.Objects, m.Objects) {
				t.Fatalf("the objects differ in a full manifest: %v", err)
			}
		}
	})
}
