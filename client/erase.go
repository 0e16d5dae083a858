package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"
)

// ErrUnchecked accompanies the result of an erasure that could not read or parse some rows. They may
// match, and still exist. The matching rows are erased.
var ErrUnchecked = errors.New("some rows could not be checked")

// EraseRequest selects rows to erase. Set exactly one of Stream, Topic, Prefix and AllStreams. A row is
// erased if any value matches. The values are neither stored nor logged, and the request prints as "(redacted)".
type EraseRequest struct {
	Stream, Topic, Prefix string
	AllStreams            bool

	// Where has the values of each dotted path in a JSON payload. "42" matches that string and that number,
	// and so does that value inside JSON's quotes.
	Where map[string][]string
	// Contains has texts to find in any case, in the payload, key, headers and transaction ID.
	Contains []string
	// Keys are exact keys of Kafka records. They may have any bytes.
	Keys []string
	// Positions are positions or tokens in Stream, or PARTITION:OFFSET in Topic.
	Positions []string

	// Reference is stored in the receipt. A repeated request with the same reference continues its receipt.
	Reference string
	// DryRun only counts the rows.
	DryRun bool
}

const redactedRequest = "(redacted)"

func (EraseRequest) String() string { return redactedRequest }

// GoString keeps the values out of %#v.
func (EraseRequest) GoString() string { return redactedRequest }

// LogValue keeps the values out of logs.
func (EraseRequest) LogValue() slog.Value { return slog.StringValue(redactedRequest) }

// Erased is the result of an erasure.
type Erased struct {
	// Rows matched, and were not erased before.
	Rows uint64 `json:"rows"`
	// Superseded rows are erased too, because they are older values of a compacted key whose newest value matched.
	Superseded uint64 `json:"superseded"`
	// Streams have any of those rows.
	Streams int `json:"streams"`
	// SelectedStreams were searched.
	SelectedStreams int `json:"selected_streams"`
	// LimitedTo has the prefixes that were searched, if the token covers only a part of the selection.
	LimitedTo []string `json:"limited_to,omitempty"`
	// MissingFields are paths of Where that no searched row has.
	MissingFields []string `json:"missing_fields,omitempty"`
	// Refusal is set in a dry run if deletion protection would refuse the erasure.
	Refusal string `json:"refusal,omitempty"`
	// Searched counts the rows that were read.
	Searched uint64 `json:"searched"`
	// Unchecked counts the rows that could not be read or parsed. The sample has up to 100 ranges.
	Unchecked       uint64          `json:"unchecked"`
	UncheckedSample []UncheckedRows `json:"unchecked_sample,omitempty"`
	// Missing counts the positions that name no readable row. The sample has up to 100.
	Missing       uint64   `json:"missing,omitempty"`
	MissingSample []string `json:"missing_sample,omitempty"`
	DryRun        bool     `json:"dry_run,omitempty"`

	// Receipt is the receipt's ID. It and the other fields are zero in a dry run.
	Receipt string `json:"receipt,omitempty"`
	// ReceiptRows includes the rows of earlier requests with the same receipt.
	ReceiptRows uint64    `json:"receipt_rows,omitempty"`
	Reference   string    `json:"reference,omitempty"`
	State       string    `json:"state,omitempty"`
	Deadline    time.Time `json:"deadline,omitzero"`
}

// UncheckedRows is a range of rows that may match.
type UncheckedRows struct {
	// Stream is empty if the rows can be of any stream of a shard.
	Stream string   `json:"stream,omitempty"`
	First  Position `json:"first,omitzero"`
	Last   Position `json:"last,omitzero"`
	// Rows is an estimate unless the range is one row.
	Rows   uint64 `json:"rows"`
	Reason string `json:"reason"`
}

// Erase permanently deletes the matching rows that were acknowledged before the call. Once it has
// returned a result, no new read returns them. All other rows keep their positions. It takes about as long as
// reading the selection, and can be repeated after any error.
//
// If some rows could not be checked, it returns both the result and ErrUnchecked.
func (c *Client) Erase(ctx context.Context, r EraseRequest) (Erased, error) {
	q := &call{
		op: "erase", method: http.MethodPost, path: "/v1/erasures", place: anywhere, repeat: true, streams: true,
		header: http.Header{"Content-Type": {"application/json"}},
	}
	var err error
	if q.body, err = r.body(); err != nil {
		return Erased{}, fmt.Errorf("%s: %w", q.op, err)
	}
	a, err := c.do(ctx, q)
	if err != nil {
		return Erased{}, err
	}
	defer a.close()
	var out struct {
		Erased
		Error *Problem `json:"error"` // of a search that failed after the header was sent
	}
	if err := json.NewDecoder(io.LimitReader(a.lines, maxAnswer)).Decode(&out); err != nil {
		return Erased{}, fmt.Errorf("%s: %w: the response of %s ended early; repeat the request: %w", q.op, ErrUnknown, a.server, err)
	}
	if out.Error != nil {
		out.Error.Server = a.server
		return Erased{}, fmt.Errorf("%s: %w", q.op, out.Error)
	}
	if out.Receipt == "" && !out.DryRun {
		return Erased{}, fmt.Errorf("%s: %w: %s sent no receipt", q.op, ErrAnswer, a.server)
	}
	if out.Unchecked > 0 {
		return out.Erased, fmt.Errorf("%s: %w", q.op, ErrUnchecked)
	}
	return out.Erased, nil
}

func (r *EraseRequest) body() ([]byte, error) {
	if r.AllStreams && r.Prefix != "" {
		return nil, fmt.Errorf("%w: set either Prefix or AllStreams", ErrConfig)
	}
	// JSON would replace invalid bytes, and the server would then search for another text.
	texts := slices.AppendSeq([][]string{{r.Stream, r.Topic, r.Prefix, r.Reference}, r.Contains, slices.Collect(maps.Keys(r.Where))}, maps.Values(r.Where))
	for _, list := range texts {
		if slices.ContainsFunc(list, func(text string) bool { return !utf8.ValidString(text) }) {
			return nil, fmt.Errorf("%w: only keys may have bytes that are not UTF-8; convert the other values", ErrConfig)
		}
	}
	body := struct {
		Stream    string              `json:"stream,omitempty"`
		Topic     string              `json:"topic,omitempty"`
		Prefix    *string             `json:"prefix,omitempty"`
		Where     map[string][]string `json:"where,omitempty"`
		Contains  []string            `json:"contains,omitempty"`
		Keys      [][]byte            `json:"keys_base64,omitempty"`
		Positions []string            `json:"positions,omitempty"`
		Reference string              `json:"reference,omitempty"`
		DryRun    bool                `json:"dry_run,omitempty"`
	}{Stream: r.Stream, Topic: r.Topic, Where: r.Where, Contains: r.Contains, Positions: r.Positions, Reference: r.Reference, DryRun: r.DryRun}
	if r.AllStreams || r.Prefix != "" {
		body.Prefix = &r.Prefix
	}
	for _, key := range r.Keys {
		body.Keys = append(body.Keys, []byte(key))
	}
	return json.Marshal(body)
}
