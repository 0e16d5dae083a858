package resumed

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func FuzzOriginal(f *testing.F) {
	for _, name := range []string{"p", "p/resumed-3", "p/resumed-03", "p/resumed-", "/resumed-3", strings.Repeat("p", 195)} {
		f.Add(name, uint64(7))
	}
	f.Fuzz(func(t *testing.T, producer string, n uint64) {
		if p, sequence := Original(producer, 1); p != producer && Name(p, sequence) != producer {
			t.Errorf("%q is taken for %q, sequence %d", producer, p, sequence)
		}
		name := Name(producer, n)
		if name == "" || segment.CheckProducer(producer) != nil {
			return
		}
		if err := segment.CheckProducer(name); err != nil {
			t.Error(err)
		}
		if p, sequence := Original(name, 1); p != producer || sequence != n {
			t.Errorf("sequence 1 of %q is taken for %q, sequence %d", name, p, sequence)
		}
		if p, sequence := Original(name, 2); p != name || sequence != 2 {
			t.Errorf("sequence 2 of %q is taken for %q, sequence %d", name, p, sequence)
		}
	})
}
