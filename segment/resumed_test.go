package segment

import (
	"strings"
	"testing"
)

func FuzzOriginalProducer(f *testing.F) {
	for _, name := range []string{"p", "p/resumed-3", "p/resumed-03", "p/resumed-", "/resumed-3", strings.Repeat("p", 195)} {
		f.Add(name, uint64(7))
	}
	f.Fuzz(func(t *testing.T, producer string, n uint64) {
		if p, sequence := OriginalProducer(producer, 1); p != producer && ResumedProducer(p, sequence) != producer {
			t.Errorf("%q is taken for %q, sequence %d", producer, p, sequence)
		}
		name := ResumedProducer(producer, n)
		if name == "" || CheckProducer(producer) != nil {
			return
		}
		if err := CheckProducer(name); err != nil {
			t.Error(err)
		}
		if p, sequence := OriginalProducer(name, 1); p != producer || sequence != n {
			t.Errorf("sequence 1 of %q is taken for %q, sequence %d", name, p, sequence)
		}
		if p, sequence := OriginalProducer(name, 2); p != name || sequence != 2 {
			t.Errorf("sequence 2 of %q is taken for %q, sequence %d", name, p, sequence)
		}
	})
}
