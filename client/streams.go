package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/strandline/strandline/segment"
)

// Position is a position as streams are listed with it.
type Position struct {
	Epoch segment.Epoch `json:"epoch"`
	Seq   segment.Seq   `json:"seq"`
}

// Stream is a stream as the catalog knows it.
type Stream struct {
	Name     string   `json:"stream"`
	LiveFrom Position `json:"live_from"` // the first position that no trim gave up
	Last     Position `json:"last"`      // the last row that is absorbed
	// Unpublished is the last acknowledged row if that is after Last, and otherwise zero. Only writers report it.
	Unpublished Position  `json:"unpublished,omitzero"`
	Deleted     bool      `json:"deleted"`
	Created     time.Time `json:"created"`
}

// StreamInfo is a Stream with its details.
type StreamInfo struct {
	Stream
	Details StreamDetails `json:"details"`
}

// StreamDetails describes a stream's uploaded rows.
type StreamDetails struct {
	Rows  int64 `json:"rows"`
	Bytes int64 `json:"bytes"` // as stored, after compression
	// Estimated means that a trim makes Rows approximate. Partial means that both are lower bounds.
	Estimated bool          `json:"estimated,omitempty"`
	Partial   bool          `json:"partial,omitempty"`
	Shard     segment.Shard `json:"shard"`
	// LastWrite is when the last row arrived, whatever its timestamp.
	LastWrite time.Time `json:"last_write,omitzero"`
	// Retention is the rule that applies, or nil.
	Retention *RetentionRule `json:"retention,omitempty"`
}

// Trimmed is what a trim or a deletion left.
type Trimmed struct {
	Stream   string   `json:"stream"`
	Deleted  bool     `json:"deleted,omitempty"`
	LiveFrom Position `json:"live_from"`
	// Purging confirms that a purge is scheduled.
	Purging bool `json:"purging,omitempty"`
	// Receipt is the ID of the purge's receipt. It is empty below format level 0.7.0.
	Receipt string `json:"receipt,omitempty"`
	// Unchanged means that a trim found no row to delete.
	Unchanged bool `json:"unchanged,omitempty"`
}

// pageOfStreams is how many are asked for at once.
const pageOfStreams = 1000

// Streams yields the streams whose name begins with prefix, by name. The last pair carries an
// error if the list is not whole.
func (c *Client) Streams(ctx context.Context, prefix string) iter.Seq2[Stream, error] {
	return func(yield func(Stream, error) bool) {
		for s, err := range c.ListStreams(ctx, ListOptions{Prefix: prefix}) {
			if !yield(s.Stream, err) {
				return
			}
		}
	}
}

// DescribeStreams is Streams with details, which cost one catalog query per stream.
func (c *Client) DescribeStreams(ctx context.Context, prefix string) iter.Seq2[StreamInfo, error] {
	return c.ListStreams(ctx, ListOptions{Prefix: prefix, Details: true})
}

// ListOptions select the streams of ListStreams.
type ListOptions struct {
	Prefix string
	// Live omits deleted and emptied streams.
	Live bool
	// Details fills in StreamInfo.Details, at one catalog query per stream.
	Details bool
	// Published omits the streams whose rows only a shard's owner has. Without it, the list fails
	// with ErrIncomplete if an owner that may have such rows cannot be asked.
	Published bool
}

// ListStreams is Streams with options.
func (c *Client) ListStreams(ctx context.Context, o ListOptions) iter.Seq2[StreamInfo, error] {
	return func(yield func(StreamInfo, error) bool) {
		after := ""
		for {
			page, err := c.streamsPage(ctx, o, after)
			if err != nil {
				yield(StreamInfo{}, err)
				return
			}
			for i := range page {
				if !yield(page[i], nil) {
					return
				}
			}
			if len(page) < pageOfStreams {
				return
			}
			after = page[len(page)-1].Name
		}
	}
}

// streamsPage is a document: small, and asked for again as a whole.
func (c *Client) streamsPage(ctx context.Context, o ListOptions, after string) ([]StreamInfo, error) {
	q := &call{
		op: "list streams", method: http.MethodGet, path: "/v1/streams", place: anywhere, repeat: true,
		query: url.Values{"limit": {strconv.Itoa(pageOfStreams)}},
	}
	if o.Prefix != "" {
		q.query.Set("prefix", o.Prefix)
	}
	if o.Live {
		q.query.Set("live", "true")
	}
	if o.Details {
		q.query.Set("details", "true")
	}
	if after != "" {
		q.query.Set("after", after)
	}
	if o.Published {
		q.query.Set(publishedParameter, "true")
	}
	a, err := c.do(ctx, q)
	if err != nil {
		return nil, markIncomplete(err)
	}
	var page []StreamInfo
	d := json.NewDecoder(bytes.NewReader(a.body))
	for {
		var line struct {
			StreamInfo
			Error json.RawMessage `json:"error"`
		}
		switch err := d.Decode(&line); {
		case err == io.EOF:
			return page, nil
		case err != nil:
			return nil, fmt.Errorf("%s: %w: %w", q.op, ErrAnswer, err)
		case line.Error != nil:
			return nil, fmt.Errorf("%s: %w", q.op, problemOf(a.server, statusIn(line.Error), a.header, line.Error))
		case line.Name <= after:
			return nil, fmt.Errorf("%s: %w: stream %q after %q", q.op, ErrOrder, line.Name, after)
		}
		after = line.Name
		page = append(page, line.StreamInfo)
	}
}

// Trim gives up a stream's rows below a position (a seq, EPOCH.SEQ or a token): readers skip them
// once it returns, the auditor deletes their bytes after the graces. ErrBeyondTip: the position is
// above what is absorbed.
func (c *Client) Trim(ctx context.Context, stream, below string) (Trimmed, error) {
	return c.TrimWith(ctx, stream, below, TrimOptions{})
}

// Purge is Delete, and also schedules the removal of the rows from storage without waiting
// for the auditor's --gc-max-age. It works on a stream that is already deleted. It returns
// before the rows are removed, which takes a running auditor about three read graces
// (30 minutes by default).
func (c *Client) Purge(ctx context.Context, stream string) (Trimmed, error) {
	return document[Trimmed](ctx, c, &call{
		op: "purge " + strconv.Quote(stream), method: http.MethodDelete, path: "/v1/streams/" + segmentOf(stream),
		query: url.Values{"purge": {"true"}}, place: appendsOf(stream),
	})
}

// Delete trims a stream through its tip. Its name goes on above if it is appended to again. It is
// sent once: ErrUnknown if the answer is lost, since by then there may be new rows.
func (c *Client) Delete(ctx context.Context, stream string) (Trimmed, error) {
	return document[Trimmed](ctx, c, &call{
		op: "delete " + strconv.Quote(stream), method: http.MethodDelete, path: "/v1/streams/" + segmentOf(stream),
		place: appendsOf(stream),
	})
}
