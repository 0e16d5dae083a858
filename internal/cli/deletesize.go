package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/segment"
)

// deleteSize is what a delete would remove. Uploaded rows count with their stored size, and others with their payload.
type deleteSize struct {
	rows, bytes int64

	estimated, partial bool  // as in client.StreamDetails
	complete           bool  // no writer has further rows
	missing            bool  // the stream's owner does not know it
	err                error // why the count ended early
}

// measureStream counts one stream. With fromOwner, it notes an error if recent rows may be missing.
func measureStream(ctx context.Context, c *client.Client, stream string, fromOwner bool) (size deleteSize) {
	ctx, cancel := context.WithTimeout(ctx, countTimeAsking)
	defer cancel()
	listed := client.Stream{Name: stream}
	for s, err := range c.ListStreams(ctx, client.ListOptions{Prefix: stream, Details: true, Published: true}) {
		if err != nil {
			return deleteSize{err: err}
		}
		if s.Name == stream {
			listed = s.Stream
			size.addUploaded(&s.Details)
		}
		if s.Name >= stream {
			break
		}
	}
	size.complete = fromOwner
	err := size.addRecent(ctx, c, &listed, !fromOwner)
	switch {
	case errors.Is(err, client.ErrNoStream):
		size.missing = fromOwner
	case !errors.Is(err, client.ErrDeleted):
		size.err = err
	}
	return size
}

// measurePrefix counts the uploaded rows, and the recent ones if their writers can be asked.
func measurePrefix(ctx context.Context, c *client.Client, prefix string) deleteSize {
	ctx, cancel := context.WithTimeout(ctx, countTimeAsking)
	defer cancel()
	o := client.ListOptions{Prefix: prefix, Details: true, Live: true}
	if size := measureListed(ctx, c, o); !errors.Is(size.err, client.ErrIncomplete) {
		return size
	}
	o.Published = true
	return measureListed(ctx, c, o)
}

func measureListed(ctx context.Context, c *client.Client, o client.ListOptions) (size deleteSize) {
	for s, err := range c.ListStreams(ctx, o) {
		if err != nil {
			size.err = err
			break
		}
		size.addUploaded(&s.Details)
		if s.Unpublished != (client.Position{}) && size.err == nil {
			size.err = size.addRecent(ctx, c, &s.Stream, o.Published)
		}
	}
	return size
}

func (s *deleteSize) addUploaded(d *client.StreamDetails) {
	s.rows += d.Rows
	s.bytes += d.Bytes
	s.estimated = s.estimated || d.Estimated
	s.partial = s.partial || d.Partial
}

// addRecent reads the rows after the last uploaded one, which no listing counts.
func (s *deleteSize) addRecent(ctx context.Context, c *client.Client, stream *client.Stream, published bool) error {
	o := client.ReadOptions{Published: published}
	if stream.Last != (client.Position{}) {
		o.After = segment.Pos(stream.Last).String()
	}
	for row, err := range c.Rows(ctx, stream.Name, o) {
		if err != nil {
			return err
		}
		s.rows++
		s.bytes += int64(len(row.Payload))
	}
	return nil
}

// fatal returns the count's error if no server responded at all, so that a question would be pointless.
func (s *deleteSize) fatal() error {
	if errors.Is(s.err, client.ErrUnreachable) && !s.complete {
		return s.err
	}
	return nil
}

// text completes a sentence such as "The stream has".
func (s *deleteSize) text(unit string) string {
	text := fmt.Sprintf("%s (%s)", countOf(s.rows, unit), bytesText(s.bytes))
	switch {
	case s.err != nil && s.rows == 0:
		return fmt.Sprintf("an unknown number of %ss, because the count failed: %s", unit, printable.Text(s.err.Error()))
	case s.err != nil:
		return fmt.Sprintf("at least %s; the count ended early: %s", text, printable.Text(s.err.Error()))
	case s.partial:
		return "at least " + text
	case s.estimated:
		text = "about " + text
	}
	if !s.complete {
		text += ", and possibly more that await upload"
	}
	return text
}
