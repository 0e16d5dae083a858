package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/recovery/backup"
)

// Stream copies a stream's rows with their timestamps and txn fields. They get new positions.
func Stream(ctx context.Context, target *client.Client, o Options) (*Result, error) {
	j := streamJob{newJob(o), target}
	result, err := j.run(ctx)
	return result, j.explain(ctx, "stream", err)
}

type streamJob struct {
	*job
	target *client.Client
}

func (j streamJob) run(ctx context.Context) (*Result, error) {
	earlier, err := j.unfinished(ctx)
	if err != nil {
		return nil, err
	}
	from, err := j.choose(ctx, earlier, true)
	if err != nil {
		return nil, err
	}
	m, err := j.load(ctx, from)
	if err != nil {
		return nil, err
	}
	result := j.result(m.Entry())
	err = j.withRows(ctx, m, func(x *index, saved savedStream) error {
		defer j.watchErasures(ctx, x, result)()
		purged, err := j.findPurged(ctx, j.target, x, []savedStream{saved})
		if err := cmp.Or(err, purged[j.Name]); err != nil {
			return err
		}
		result.Doubts = x.doubts()
		return j.copy(ctx, saved, from, result)
	})
	if errors.Is(err, ErrNotInSnapshot) {
		return nil, j.suggestSnapshot(ctx, m, j.isIn)
	}
	if err != nil {
		return nil, err
	}
	others, err := j.removeMarks(ctx, origin{})
	if len(others) > 0 && !result.AlreadyRestored {
		j.warn("the rows have new positions, so these cursors treat them as unread: %s; move them with strandline cursors reset", strings.Join(others, ", "))
	}
	return result, err
}

// savedStream is a stream that has rows in a snapshot.
type savedStream struct {
	client.StreamInfo
	source *client.Client
}

// savedStreams lists the streams with a prefix that have rows, by name.
func (x *index) savedStreams(ctx context.Context, prefix string) (saved []savedStream, _ error) {
	source, err := x.serveHTTP(ctx)
	if err != nil {
		return nil, err
	}
	for info, err := range source.ListStreams(ctx, client.ListOptions{Prefix: prefix, Live: true, Details: true}) {
		if err != nil {
			return nil, err
		}
		saved = append(saved, savedStream{info, source})
	}
	return saved, nil
}

// withRows returns ErrNotInSnapshot if the stream has no rows.
func (j streamJob) withRows(ctx context.Context, m *backup.Manifest, use func(*index, savedStream) error) error {
	return j.withIndex(ctx, selection{manifest: m, filter: backup.Filter{Streams: []string{j.Name}}, deployment: j.target}, func(x *index) error {
		for _, name := range []string{j.Name, j.As} {
			if x.prefix.Has(name) {
				return fmt.Errorf("%w: %q; use --topic with the topic's name", ErrPartition, name)
			}
		}
		if err := x.checkComplete(); err != nil {
			return err
		}
		saved, err := x.savedStreams(ctx, j.Name)
		if err != nil {
			return err
		}
		if len(saved) == 0 || saved[0].Name != j.Name {
			return ErrNotInSnapshot
		}
		if size := saved[0].Details; size.Rows == 0 && !size.Estimated {
			return ErrNotInSnapshot
		}
		return use(x, saved[0])
	})
}

func (j streamJob) isIn(ctx context.Context, m *backup.Manifest) (bool, error) {
	err := j.withRows(ctx, m, func(*index, savedStream) error { return nil })
	if errors.Is(err, ErrNotInSnapshot) {
		return false, nil
	}
	return err == nil, err
}

// unfinished returns the origin of an interrupted copy. A cursor survives the deletion of that copy,
// so it counts only while the stream has rows.
func (j streamJob) unfinished(ctx context.Context) (origin, error) {
	hasRows := false
	for _, err := range j.storedRows(ctx, client.ReadOptions{Limit: 1}) {
		if err != nil {
			return origin{}, err
		}
		hasRows = true
	}
	if !hasRows {
		return origin{}, nil
	}
	cursors, err := j.target.Cursors(ctx, j.As)
	for _, c := range cursors {
		if from, isMark := parseOrigin(c.Name); isMark {
			return from, nil
		}
	}
	return origin{}, err
}

// removeMarks returns the names of the user's own cursors.
func (j streamJob) removeMarks(ctx context.Context, except origin) (others []string, _ error) {
	cursors, err := j.target.Cursors(ctx, j.As)
	if err != nil {
		return nil, err
	}
	for _, c := range cursors {
		from, isMark := parseOrigin(c.Name)
		if !isMark {
			others = append(others, c.Name)
			continue
		}
		if from == except {
			continue
		}
		if err := j.target.RemoveCursor(ctx, j.As, c.Name); err != nil && !errors.Is(err, client.ErrNoConsumer) {
			return nil, err
		}
	}
	return others, nil
}
