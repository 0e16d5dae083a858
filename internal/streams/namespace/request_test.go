package namespace

import "testing"

// These names are stored.
func TestRequestNamesAreStable(t *testing.T) {
	const want = "~rLHDhK3oGRvkiefQn~/"
	if got := Request("", "key"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzRequestNames(f *testing.F) {
	f.Add("", "key", "~kabc")
	f.Add("team/", "key", "otlp:abc")
	f.Add("", "", "~r0123456789abcdef~")
	f.Fuzz(func(t *testing.T, prefix, key, name string) {
		own := ""
		if prefix != "" {
			own = ForPrefixes([]string{prefix})
		}
		request, producer := Request(own, key), own+name
		if RequestOf(producer) == "" && (Entry(producer) != producer || WithoutRequest(producer) != producer) {
			t.Errorf("%q is in no request, but its name changes", producer)
		}
		if in, _ := Split(producer); in != own {
			return
		}
		stored := InRequest(request, producer)
		if Entry(stored) != request || Entry(request) != request || WithoutRequest(stored) != producer {
			t.Errorf("%q has the entry %q and the producer %q", stored, Entry(stored), WithoutRequest(stored))
		}
	})
}
