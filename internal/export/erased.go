package export

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/export/exportsource"
)

// Erased and purged rows leave the files in four steps. The checkpoint has the result of each.
//
//	note     add the source's removals, in the same save as the cursor that has passed them
//	suspect  find the files that may hold their rows, from the lists of streams
//	examine  read each suspect, and drop it if it has no such row
//	rewrite  with Options.RemoveErased: stage a copy without those rows, save, and replace the file
//
// Only a file's content shows that it is clean. So after a crash at any point, the next run examines the
// file again, and finds either the old one or the whole new one.

// ErrErased means that the run has added its rows, but that files still hold erased or purged ones.
var ErrErased = errors.New("exported files hold erased or purged rows")

// erasedRows is the part of a checkpoint that tracks such rows.
type erasedRows struct {
	// Removals are kept while they concern any file, because the catalog forgets them.
	Removals []exportsource.Removal `json:"removals,omitempty"`
	// Noted are the removals whose files are not among Suspects yet. Those have numbers up to NotedThrough.
	Noted        []exportsource.Removal `json:"noted,omitempty"`
	NotedThrough int64                  `json:"noted_through,omitempty"`
	Suspects     []suspect              `json:"suspects,omitempty"`

	Rows    int64   `json:"rows,omitempty"`    // how many were removed from the files
	Emptied []int64 `json:"emptied,omitempty"` // the sorted numbers of the files that were deleted for having no other row
}

func (e *erasedRows) isEmptied(number int64) bool {
	_, found := slices.BinarySearch(e.Emptied, number)
	return found
}

// covers reports whether checkErased explains a file's absence, and whether a staged copy may be a rewrite.
func (e *erasedRows) covers(number int64) bool {
	return e.isEmptied(number) || slices.ContainsFunc(e.Suspects, func(s suspect) bool { return s.Number == number })
}

// rewrittenNames returns the files of which a run may have staged a copy.
func (e *erasedRows) rewrittenNames() (names []string) {
	for _, s := range e.Suspects {
		if s.Removing > 0 {
			names = append(names, s.Name)
		}
	}
	return names
}

// suspect is a file that is not known to be clean.
type suspect struct {
	numberedFile
	Cause exportsource.StaleCause `json:"cause"`
	// Version is set once that version of the file was found to hold removed rows.
	Version string `json:"version,omitempty"`
	// Removing counts the rows of a rewrite of Version that may have taken effect. Emptying means that it deletes the file.
	Removing int64 `json:"removing,omitempty"`
	Emptying bool  `json:"emptying,omitempty"`
}

// noteRemovals only changes the state. The save that stores the cursor after them stores them too.
func (r *run) noteRemovals(removals []exportsource.Removal) error {
	through := r.ledger.state.Files
	if r.files != nil { // a server reports them between two pages
		through = math.MaxInt64
	}
	if e := &r.ledger.state.Erased; through > 0 {
		e.Noted, e.NotedThrough = append(e.Noted, removals...), max(e.NotedThrough, through)
	}
	return nil
}

// checkErased returns ErrErased unless all files are clean. No file may be pending.
func (r *run) checkErased(ctx context.Context) error {
	l, e := r.ledger, &r.ledger.state.Erased
	if len(e.Noted) == 0 && len(e.Suspects) == 0 {
		return nil
	}
	if err := l.addSuspects(ctx); err != nil {
		return err
	}
	removed := indexRemovals(e.Removals)
	for i := 0; i < len(e.Suspects); {
		clean, err := r.checkSuspect(ctx, &e.Suspects[i], removed)
		if err != nil {
			return fmt.Errorf("check %s for erased rows: %w", e.Suspects[i].Name, err)
		}
		if clean {
			e.Suspects = slices.Delete(e.Suspects, i, i+1)
		} else {
			i++
		}
	}
	r.reportSuspects()
	if r.options.SkipExpired {
		e.Suspects = slices.DeleteFunc(e.Suspects, func(s suspect) bool { return s.Version == "" })
	}
	if len(e.Suspects) == 0 {
		e.Removals = nil
	}
	if err := l.save(ctx); err != nil {
		return err
	}
	if len(e.Suspects) > 0 {
		return ErrErased
	}
	return nil
}

// addSuspects moves the noted removals to the others, without saving the state.
func (l *ledger) addSuspects(ctx context.Context) error {
	e := &l.state.Erased
	if len(e.Noted) == 0 {
		return nil
	}
	found, err := l.findSuspects(ctx, e.Noted, min(e.NotedThrough, l.state.Files))
	if err != nil {
		return err
	}
	listed := make(map[int64]bool, len(e.Suspects))
	for _, s := range e.Suspects {
		listed[s.Number] = true
	}
	if len(found) > 0 {
		e.Removals = mergeRemovals(e.Removals, e.Noted)
	}
	e.Suspects = append(e.Suspects, slices.DeleteFunc(found, func(s suspect) bool { return listed[s.Number] })...)
	e.Noted, e.NotedThrough = nil, 0
	return nil
}

// checkSuspect examines a file, and rewrites it if the user has asked for that.
func (r *run) checkSuspect(ctx context.Context, s *suspect, removed *removalIndex) (clean bool, _ error) {
	if !s.hasName() {
		return false, nil
	}
	file, err := r.ledger.to.open(ctx, s.Name)
	if errors.Is(err, errAbsent) {
		return r.noteGone(s), nil
	}
	if err != nil {
		return false, err
	}
	defer func() { _ = file.Close() }() // it was only read
	if file.version != s.Version {
		s.Emptying = false
		r.noteRewritten(s)
		s.Version = ""
	}
	s.Removing, s.Emptying = 0, false
	if s.Version != "" && !r.options.RemoveErased {
		return false, nil
	}
	clean, err = r.examineAndRewrite(ctx, s, file, removed)
	if errors.Is(err, errUnreadable) {
		r.options.Warn(fmt.Sprintf("%s: %v", s.Name, err))
		s.Removing = 0
		return false, nil
	}
	return clean, err
}

func (r *run) examineAndRewrite(ctx context.Context, s *suspect, file *dataFile, removed *removalIndex) (clean bool, _ error) {
	found := rowFilter{index: removed}
	if err := r.filter(file, &found, nil); err != nil {
		return false, err
	}
	if found.removed == 0 {
		return true, nil
	}
	s.Version, s.Cause = file.version, found.cause
	if !r.options.RemoveErased {
		return false, nil
	}
	if err := r.rewrite(ctx, s, file, &found); err != nil {
		return false, err
	}
	r.noteRewritten(s)
	return true, nil
}

// noteGone reports whether the user has no need to hear of an absent file again: it was emptied, or it was
// taken away after a run had found the rows in it.
func (r *run) noteGone(s *suspect) (settled bool) {
	if s.Emptying {
		r.noteRewritten(s)
		return true
	}
	if s.Version == "" {
		return false
	}
	r.options.Warn(fmt.Sprintf("%s held %s rows, and is no longer in the destination; if it was moved, delete those rows from it yourself", s.Name, s.Cause))
	return true
}

// noteRewritten counts a rewrite that has taken effect, if there was one.
func (r *run) noteRewritten(s *suspect) {
	if s.Removing == 0 {
		return
	}
	e := &r.ledger.state.Erased
	e.Rows += s.Removing
	if i, found := slices.BinarySearch(e.Emptied, s.Number); s.Emptying && !found {
		e.Emptied = slices.Insert(e.Emptied, i, s.Number)
	}
	r.report.RemovedRows += s.Removing
	r.report.CleanedFiles = append(r.report.CleanedFiles, s.Name)
	s.Removing, s.Emptying = 0, false
}

// reportSuspects adds one finding for each cause and certainty.
func (r *run) reportSuspects() {
	for _, cause := range []exportsource.StaleCause{exportsource.Erased, exportsource.Purged} {
		var certain, possible []string
		for _, s := range r.ledger.state.Erased.Suspects {
			switch {
			case s.Cause != cause:
			case s.Version != "":
				certain = append(certain, s.Name)
			default:
				possible = append(possible, s.Name)
			}
		}
		r.reportFiles(cause, exportsource.Certain, "these files hold %s rows: %s", certain)
		r.reportFiles(cause, exportsource.Possible, "these files may hold %s rows, but were moved, deleted or cannot be read: %s", possible)
	}
}

func (r *run) reportFiles(cause exportsource.StaleCause, certainty exportsource.Certainty, format string, files []string) {
	if len(files) == 0 {
		return
	}
	message := fmt.Sprintf(format, cause, strings.Join(files, ", "))
	r.report.Stale = append(r.report.Stale, Stale{exportsource.Stale{Cause: cause, Certainty: certainty, Message: message}, files})
	r.options.Warn(message)
}
