package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/segment"
)

const (
	// keepAliveEvery is far below the idle timeouts of common proxies.
	keepAliveEvery = 10 * time.Second
	// maxShownBytes bounds the text of one row that a dry run shows.
	maxShownBytes = 64 << 10
)

// eraseResponse is a body that can begin before the outcome is known: spaces that keep the connection
// alive, and the rows of a dry run.
type eraseResponse struct {
	w           http.ResponseWriter
	contentType string

	mu    sync.Mutex
	begun bool // status 200 was sent
}

func (e *eraseResponse) write(data []byte) error {
	if !e.begun {
		e.w.Header().Set("Content-Type", e.contentType)
		e.w.Header().Set("X-Accel-Buffering", "no")
		e.begun = true
	}
	writeWithin(e.w, keepAliveEvery+writeTime)
	_, err := e.w.Write(data)
	return err
}

func (e *eraseResponse) sendLine(value any) error {
	line, err := json.Marshal(value)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.write(append(line, '\n'))
}

func (e *eraseResponse) sendRow(row sdk.FoundRow) error {
	return e.sendLine(map[string]sdk.FoundRow{"row": row})
}

// keepAlive sends a space after each interval, until stop has returned.
func (e *eraseResponse) keepAlive() (stop func()) {
	stopping := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(keepAliveEvery)
		defer ticker.Stop()
		for {
			select {
			case <-stopping:
				return
			case <-ticker.C:
			}
			e.mu.Lock()
			_ = e.write([]byte{' '}) // a client that is gone cancels the request
			_ = http.NewResponseController(e.w).Flush()
			e.mu.Unlock()
		}
	})
	return func() {
		close(stopping)
		running.Wait()
	}
}

// uncheckedError takes an erasure's result into its problem.
type uncheckedError struct {
	error
	result *sdk.Erased
}

func (e *uncheckedError) Unwrap() error { return e.error }

// addErasure adds what an erasure's error has beyond its text.
func (p *problem) addErasure(err error) {
	if unchecked, ok := errors.AsType[*uncheckedError](err); ok {
		p.Result = unchecked.result
	}
	if refused, ok := errors.AsType[*ValueError](err); ok {
		p.Value = &refused.RefusedValue
	}
}

// finishErasure breaks the response off if the request has failed after status 200, as a read does.
func (s *server) finishErasure(response *eraseResponse, r *http.Request, out *sdk.Erased, err error) {
	w := response.w
	if errors.Is(err, broker.ErrUnchecked) {
		err = &uncheckedError{err, out}
	}
	writeWithin(w, writeTime)
	switch {
	case !response.begun && err != nil:
		s.fail(w, r, err)
	case !response.begun:
		reply(w, http.StatusOK, out)
	case err != nil:
		p := s.problemFor(err)
		p.RequestID = requestID(w)
		s.log(w, r, p, err)
		_ = response.sendLine(map[string]problem{"error": p}) // the client may be gone
		breakOff(w, r)
	default:
		_ = response.sendLine(out) // likewise
	}
}

// showTo turns the rows of a dry run into text.
func showTo(show func(sdk.FoundRow) error, newDecoder func() rowformat.RecordDecoder) func(*erasesearch.FoundRow) error {
	var decode rowformat.RecordDecoder
	if newDecoder != nil {
		decode = newDecoder()
	}
	return func(found *erasesearch.FoundRow) error {
		row := sdk.FoundRow{Verdict: sdk.RowMatched, Reason: found.Doubt, Stream: found.Stream, Position: found.At.String(), Text: rowText(found, decode)}
		if found.Superseded {
			row.Verdict = sdk.RowSuperseded
		} else if found.Doubt != "" {
			row.Verdict = sdk.RowUncertain
		}
		return show(row)
	}
}

// rowText has every part of a row that is searched, on one line that is safe in a terminal.
func rowText(found *erasesearch.FoundRow, decode rowformat.RecordDecoder) string {
	var record topic.Record
	if isRecord := found.Partition && record.Decode(found.Row); !isRecord {
		record = topic.Native(*found.Row)
	}
	decoded := func(data []byte, isKey bool) []byte {
		if decode == nil {
			return data
		}
		if d := decode(data, isKey); d != nil && d.Text != "" {
			return []byte(d.Text)
		}
		return data
	}
	var text []byte
	if record.Key != nil {
		text = fmt.Appendf(text, "[key %s] ", decoded(record.Key, true))
	}
	for _, h := range record.Headers {
		text = fmt.Appendf(text, "[header %s: %s] ", h.Key, h.Value)
	}
	if len(record.Txn) > 0 {
		text = fmt.Appendf(text, "[txn %s] ", record.Txn)
	}
	value := &segment.Row{Time: found.Row.Time, Payload: decoded(record.Value, false)}
	if log := logOf(value); log != nil {
		text = fmt.Appendf(text, "%s [resource %s]", log.Text, log.Resource)
	} else {
		text = append(text, value.Payload...)
	}
	if cut := len(text) - maxShownBytes; cut > 0 {
		text = fmt.Appendf(text[:maxShownBytes], " [%s more]", printable.Count(cut, "byte"))
	}
	return printable.Name(string(text))
}
