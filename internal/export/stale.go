package export

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/export/exportsource"
)

// ErrStale means that exported rows no longer match the deployment; see Options.SkipExpired.
var ErrStale = errors.New("the earlier files may no longer match the deployment")

// Stale is a finding about earlier files.
type Stale struct {
	exportsource.Stale
	// Files are set if the finding applies only to them.
	Files []string `json:"files,omitempty"`
}

func (r *run) noteStale(ctx context.Context, found []exportsource.Stale) (refusal error) {
	for _, finding := range found {
		located, err := r.locate(ctx, finding)
		if err != nil {
			return err
		}
		r.report.Stale = append(r.report.Stale, located...)
		for _, stale := range located {
			r.options.Warn(stale.Message)
			if !r.options.SkipExpired {
				refusal = ErrStale
			}
		}
	}
	return refusal
}

// locate adds the files to a finding about some streams. It drops one that concerns no file, unless this part
// would repeat the rows of another.
func (r *run) locate(ctx context.Context, finding exportsource.Stale) (located []Stale, _ error) {
	concernsAnyFile := finding.Cause == exportsource.Restored || finding.Cause == exportsource.Erased
	if concernsAnyFile && r.ledger.state.Files == 0 {
		return nil, nil
	}
	if len(finding.Streams) == 0 {
		return []Stale{{Stale: finding}}, nil
	}
	held, err := r.ledger.findHolders(ctx, finding.Streams)
	if err != nil {
		return nil, err
	}
	finding.Streams = nil
	if len(held.files) > 0 {
		stale := Stale{finding, held.files}
		if finding.Cause == exportsource.Undeleted {
			stale.Message += fmt.Sprintf("; one of those streams is %q", held.example)
		}
		stale.Message += "; these files hold their rows: " + strings.Join(held.files, ", ")
		located = append(located, stale)
	}
	if len(held.unlisted) > 0 {
		stale := Stale{finding, held.unlisted}
		stale.Certainty = exportsource.Possible
		stale.Message += "; these files have no list of their streams, and may hold those rows: " + strings.Join(held.unlisted, ", ")
		located = append(located, stale)
	}
	if len(located) == 0 && finding.Inherited {
		finding.Certainty = exportsource.Possible
		finding.Message += "; a reshard moved such a stream to this part, so another part's files may hold its rows"
		located = append(located, Stale{Stale: finding})
	}
	return located, nil
}
