package column

import (
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// CutNames returns the stream names of a batch of cuts.
func CutNames(cuts []catalog.StreamCut) []string {
	names := make([]string, len(cuts))
	for i := range cuts {
		names[i] = cuts[i].Name
	}
	return names
}

// ApplyCuts returns the stream rows and teardown markers that a batch of cuts must store.
func ApplyCuts(cuts []catalog.StreamCut, stored map[string]*catalog.Stream) (rows []catalog.Stream, teardowns []catalog.Armed, err error) {
	seen := make(map[string]bool, len(cuts))
	for _, cut := range cuts {
		var row catalog.Stream
		switch s := stored[cut.Name]; {
		case s == nil:
			err = fmt.Errorf("%w: stream %q", catalog.ErrNotFound, cut.Name)
		case seen[cut.Name]:
			err = catalog.Invalid("TrimStreams", "stream %q is given twice", cut.Name)
		case cut.Delete && cut.Through != (segment.Pos{}) && cut.Through.Less(s.Last):
			row, err = catalog.TrimStream(*s, cut.Through.Next())
		case cut.Delete:
			row = catalog.DeleteStream(*s)
		default:
			row, err = catalog.TrimStream(*s, cut.Below)
		}
		if err != nil {
			return nil, nil, err
		}
		seen[cut.Name] = true
		rows, teardowns = append(rows, row), append(teardowns, catalog.Armed{ID: catalog.StreamID(row.ID)})
	}
	return rows, teardowns, nil
}
