package rowformat

import (
	"strings"

	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/segment"
)

// NewEraseMatch returns a clone in the form that one goroutine of an erasure's search calls.
func (m *Matcher) NewEraseMatch() erasesearch.Match {
	clone := m.Clone()
	var values, names []int
	return func(row *segment.Row, partition bool) erasesearch.Verdict {
		if !clone.search(row, partition) {
			return erasesearch.Verdict{}
		}
		result := clone.takeResult(row)
		if result.Verdict == NoMatch {
			return erasesearch.Verdict{}
		}
		values, names = values[:0], names[:0]
		for _, hit := range result.Hits {
			switch hit.Kind {
			case Exact:
				values = append(values, hit.Value)
			case InName:
				names = append(names, hit.Value)
			case Near:
			}
		}
		if result.Verdict == Matched {
			return erasesearch.Verdict{Matches: true, Values: values, Names: names}
		}
		isBinary := result.Reason == reasonBinary || strings.HasPrefix(result.Reason, reasonSchema)
		return erasesearch.Verdict{Doubt: result.Reason, Opaque: isBinary, Names: names}
	}
}
