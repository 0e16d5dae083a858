package rowformat

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestValueIndexFindsEachValueInOrder(t *testing.T) {
	for _, keys := range []int{0, 1, 2, 5, 1000} {
		x := newValueIndex(2 * keys)
		for i := range 2 * keys {
			x.add([]byte(strconv.Itoa(i%keys)), i)
		}
		x.sort()
		for i := range keys {
			if got := slices.Collect(x.candidates([]byte(strconv.Itoa(i)))); !slices.Equal(got, []int{i, keys + i}) {
				t.Fatalf("key %d of %d: got %v", i, keys, got)
			}
		}
		if x.mayHave([]byte("absent")) {
			t.Errorf("an absent key was found among %d", keys)
		}
	}
}

func FuzzOwnKey(f *testing.F) {
	for _, text := range []string{"", "0", "007", "1200", "1e3", "1.50", "1.5.0", "-1", "ann@example.com", "Ann", "a-", "1" + strings.Repeat("0", 19), "1" + strings.Repeat("0", 21)} {
		f.Add([]byte(text))
	}
	p := &pathValues{speller: new(speller)}
	f.Fuzz(func(t *testing.T, text []byte) {
		if !isOwnKey(text) {
			return
		}
		if key := p.appendKey(nil, text); !bytes.Equal(key, text) || !isOneValue(key) {
			t.Fatalf("%q has the key %q", text, key)
		}
	})
}
