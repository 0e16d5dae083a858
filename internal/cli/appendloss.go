package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/bulk"
	"github.com/strandline/strandline/segment"
)

// maxLostStreamsShown keeps the messages short when --key-field feeds many streams.
const maxLostStreamsShown = 5

// lostRows collects the streams that lost acknowledged rows while append ran. The command
// continues, so that a pipe's remaining input is not lost too, and fails at the end.
type lostRows struct {
	warnings io.Writer

	mu      sync.Mutex
	streams map[string]segment.Token // the last lost row
}

func (l *lostRows) add(stream string, last segment.Token) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.streams[stream] = last; len(l.streams) <= maxLostStreamsShown {
		fmt.Fprintf(l.warnings, "strandline: warning: %s: acknowledged rows up to %s were lost in a takeover or rebuild; continuing with the remaining input\n",
			printable.Name(stream), last)
	}
}

// mark notes the losses in the results, and returns the command's error, if any.
func (l *lostRows) mark(results map[string]*bulk.Result) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.streams) == 0 {
		return nil
	}
	var names []string
	for _, stream := range slices.Sorted(maps.Keys(l.streams)) {
		results[stream].LastLost = l.streams[stream].String()
		if len(names) < maxLostStreamsShown {
			names = append(names, printable.Name(stream))
		}
	}
	if more := len(l.streams) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more (see --json)", more))
	}
	return &exitError{code: exitDamage, err: fmt.Errorf("acknowledged rows of %s were lost before they reached the bucket; "+
		"restore them with strandline salvage on the previous owner's directory, and resend them only if that disk is gone", strings.Join(names, ", "))}
}
