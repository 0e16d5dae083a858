package undelete

import (
	"context"
	"errors"
	"strings"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/recovery/backup"
)

// PrefixResult is the part of a Result that describes the streams of a prefix.
type PrefixResult struct {
	// Restored counts the streams that this run or an earlier one has copied.
	Restored int `json:"restored"`
	// Unchanged counts those whose rows were never deleted.
	Unchanged int `json:"unchanged"`
	// Refused are not restored, or only in part.
	Refused []Refusal `json:"refused,omitempty"`
}

// Refusal says why a stream of the snapshot is not restored.
type Refusal struct {
	Stream string `json:"stream"`
	Reason string `json:"reason"`
}

// Prefix is Stream for all streams whose name starts with Options.Name, which Options.As replaces.
// It reads the snapshot once. A stream that is refused does not stop the others, and is no error.
func Prefix(ctx context.Context, target *client.Client, o Options) (*Result, error) {
	j := prefixJob{newJob(o), target}
	result, err := j.run(ctx)
	return result, j.explain(ctx, "prefix", err)
}

type prefixJob struct {
	*job
	target *client.Client
}

func (j prefixJob) run(ctx context.Context) (*Result, error) {
	live, err := j.liveStreams(ctx)
	if err != nil {
		return nil, err
	}
	earlier, err := j.unfinished(ctx, live)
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
	err = j.withStreams(ctx, m, func(x *index, saved []savedStream) error {
		defer j.watchErasures(ctx, x, result)()
		result.Doubts = x.doubts()
		p := &prefixCopy{prefixJob: j, from: from, live: live}
		return p.run(ctx, x, saved, result)
	})
	if errors.Is(err, ErrNotInSnapshot) {
		return nil, j.suggestSnapshot(ctx, m, j.isIn)
	}
	if err != nil {
		return nil, err
	}
	return result, nil
}

// liveStreams returns the target's streams that have rows.
func (j prefixJob) liveStreams(ctx context.Context) (map[string]bool, error) {
	live := map[string]bool{}
	for info, err := range j.target.ListStreams(ctx, client.ListOptions{Prefix: j.As, Live: true}) {
		if err != nil {
			return nil, err
		}
		live[info.Name] = true
	}
	return live, nil
}

// unfinished returns the origin of an interrupted run with the same request. Any other copy is
// compared row by row, like the rows of any stream.
func (j prefixJob) unfinished(ctx context.Context, live map[string]bool) (origin, error) {
	if len(live) == 0 {
		return origin{}, nil
	}
	cursors, err := j.target.Cursors(ctx, "")
	if err != nil {
		return origin{}, err
	}
	for _, c := range cursors {
		from, isMark := parseOrigin(c.Name)
		if isMark && live[c.Stream] && from == j.originIn(from.snapshot) {
			return from, nil
		}
	}
	return origin{}, nil
}

// withStreams returns ErrNotInSnapshot if no stream with the prefix has rows.
func (j prefixJob) withStreams(ctx context.Context, m *backup.Manifest, use func(*index, []savedStream) error) error {
	return j.withIndex(ctx, selection{manifest: m, filter: backup.Filter{Prefixes: []string{j.Name}}, deployment: j.target}, func(x *index) error {
		if err := x.checkComplete(); err != nil {
			return err
		}
		saved, err := x.savedStreams(ctx, j.Name)
		if err != nil {
			return err
		}
		if len(saved) == 0 {
			return ErrNotInSnapshot
		}
		return use(x, saved)
	})
}

func (j prefixJob) isIn(ctx context.Context, m *backup.Manifest) (bool, error) {
	err := j.withStreams(ctx, m, func(*index, []savedStream) error { return nil })
	if errors.Is(err, ErrNotInSnapshot) {
		return false, nil
	}
	return err == nil, err
}

// streamJob is the job for one of the prefix's streams.
func (j prefixJob) streamJob(name string) streamJob {
	one := *j.job
	one.Name, one.As = name, j.As+strings.TrimPrefix(name, j.Name)
	return streamJob{&one, j.target}
}
