package export

import (
	"fmt"
	"testing"
)

// These are version 1, which every later release must read.
const (
	storedBinding    = `{"id":"A","deployment":"d","prefix":"logs/","format":"parquet","since":"2026-01-02T00:00:00Z","since_text":"7d","parts":1}`
	storedCheckpoint = `{"export":"A","part":1,"nonce":"B","files":1,"rows":2,"cursor":{},"pending":{"id":"C","size":3,"parts":[{"etag":"D","size":3}],"rows":1,"cursor":{}}}`
)

func sealed(version int, body string) []byte {
	return fmt.Appendf(nil, "strandline-export %d %x\n%s", version, contentVersion([]byte(body)), body)
}

// reencoded returns "" for a record that is refused.
func reencoded[R record](data []byte) string {
	r, err := decodeRecord[R](data)
	if err != nil {
		return ""
	}
	data, _ = encodeRecord(r) // nil after an error
	return string(data)
}

func TestStoredRecords(t *testing.T) {
	for body, reencode := range map[string]func([]byte) string{storedBinding: reencoded[binding], storedCheckpoint: reencoded[checkpoint]} {
		data := sealed(1, body)
		if got := reencode(data); got != string(sealed(recordVersion, body)) {
			t.Errorf("got %s, want %s", got, body)
		}
		for i := range data {
			data[i] ^= 1
			if reencode(data) != "" || reencode(data[:i]) != "" {
				t.Errorf("damage at byte %d was accepted", i)
			}
			data[i] ^= 1
		}
	}
	_, err := decodeRecord[checkpoint](sealed(recordVersion+1, storedCheckpoint))
	wantErr(t, err, errNewerRecord)
}

func FuzzRecord(f *testing.F) {
	f.Add(storedBinding)
	f.Add(storedCheckpoint)
	f.Add(string(sealed(1, storedCheckpoint)))
	f.Fuzz(func(t *testing.T, text string) {
		for _, data := range [][]byte{[]byte(text), sealed(1, text)} {
			for _, reencode := range []func([]byte) string{reencoded[binding], reencoded[checkpoint], reencoded[streamList]} {
				once := reencode(data)
				if twice := reencode([]byte(once)); twice != once {
					t.Errorf("%q became %q", once, twice)
				}
			}
		}
	})
}
