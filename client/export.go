package client

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"time"
)

// The response of an export is a series of frames: a kind, the length of the content in four big-endian bytes, and the content.
const (
	messageFrame   = 'm'
	keepAliveFrame = 'k'
	problemFrame   = 'p'
	endFrame       = 'z'

	frameHeaderBytes = 5
	// maxFrameBytes is far more than the largest row, or the cursor of a million streams.
	maxFrameBytes = 256 << 20
)

var errExportSilent = errors.New("the server stopped responding")

// Export is the transport of strandline export --server. The request and the messages belong to that
// command, and can change with any release; other programs should use PrefixRows.
//
// It yields every message of the response, or ends with an error. A message is valid until the next one
// is requested. It changes nothing on the server, and does not resume an interrupted response.
func (c *Client) Export(ctx context.Context, request []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if err := c.export(ctx, request, func(message []byte) bool { return yield(message, nil) }); err != nil {
			yield(nil, err)
		}
	}
}

func (c *Client) export(ctx context.Context, request []byte, deliver func([]byte) bool) error {
	q := &call{
		op: "read", method: http.MethodPost, path: "/v1/exports", place: anywhere, repeat: true, streams: true, readOnly: true,
		header: http.Header{"Content-Type": {"application/json"}}, body: request,
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(c.cfg.Silence+max(c.cfg.Patience, 0), func() { cancel(fmt.Errorf("%w: %w", ErrUnreachable, errExportSilent)) })
	defer silence.Stop()
	a, err := c.do(ctx, q)
	if err != nil {
		return err
	}
	defer a.close()
	body := watchedBody{a.lines, silence, c.cfg.Silence}
	for content := new(bytes.Buffer); ; {
		kind, err := readFrame(body, content)
		switch {
		case errors.Is(err, ErrAnswer):
			return fmt.Errorf("%s: %s: %w", q.op, a.server, err)
		case err != nil && ctx.Err() != nil:
			return fmt.Errorf("%s: %s: %w", q.op, a.server, context.Cause(ctx))
		case err != nil:
			return fmt.Errorf("%s: %w: %s: %w", q.op, ErrCut, a.server, err)
		case kind == problemFrame:
			return fmt.Errorf("%s: %w", q.op, problemInFrame(a, content.Bytes()))
		case kind == endFrame, kind == messageFrame && !deliver(content.Bytes()):
			return nil
		}
	}
}

func problemInFrame(a *answer, content []byte) error {
	p := &Problem{Server: a.server}
	if err := json.Unmarshal(content, p); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrAnswer, a.server, err)
	}
	return p
}

// readFrame replaces the buffer's content.
func readFrame(r io.Reader, content *bytes.Buffer) (kind byte, _ error) {
	var header [frameHeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, err
	}
	kind, length := header[0], binary.BigEndian.Uint32(header[1:])
	known := kind == messageFrame || kind == keepAliveFrame || kind == problemFrame || kind == endFrame
	if !known || length > maxFrameBytes {
		return 0, fmt.Errorf("%w: it is not that of an export", ErrAnswer)
	}
	content.Reset()
	_, err := io.CopyN(content, r, int64(length))
	return kind, err
}

// watchedBody runs a timer only while it waits for the server.
type watchedBody struct {
	io.Reader
	timer *time.Timer
	limit time.Duration
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.limit)
	defer b.timer.Stop()
	return b.Reader.Read(p)
}
