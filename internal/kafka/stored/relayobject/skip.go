package relayobject

import (
	"iter"

	"github.com/strandline/strandline/objstore"
)

// Skip returns a listing without its relay objects.
func Skip(listing iter.Seq2[objstore.Info, error]) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		for info, err := range listing {
			if err == nil && IsKey(info.Key) {
				continue
			}
			if !yield(info, err) {
				return
			}
		}
	}
}
