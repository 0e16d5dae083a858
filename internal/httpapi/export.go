package httpapi

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
)

const (
	exportsPattern = "/v1/exports"
	framesType     = "application/octet-stream"
)

// A frame is its kind, the length of its content in four big-endian bytes, and the content.
const (
	messageFrame   = 'm'
	keepAliveFrame = 'k'
	problemFrame   = 'p'
	endFrame       = 'z'
)

// Exporter runs one request of strandline export; see exportsource.Serve.
type Exporter func(ctx context.Context, session *broker.Session, request []byte, send func(message []byte) error) error

// export only frames the messages of Deps.Export. It has no time limit, as long as the client takes them.
func (s *server) export(w http.ResponseWriter, r *http.Request) {
	writeWithin(w, unaryTime+writeTime)
	request, err := s.readExportRequest(r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	session, out := s.session(w, r), &frameWriter{w: w}
	stop := out.keepAlive()
	defer stop() // also after a panic
	err = s.Export(r.Context(), session, request, func(message []byte) error { return out.write(messageFrame, message) })
	stop()
	if cause := context.Cause(r.Context()); err != nil && errors.Is(cause, access.ErrRevoked) {
		err = cause
	}
	switch {
	case err == nil:
		_ = out.write(endFrame, nil) // the client may be gone
	case out.err != nil: // it is gone, which is how it refuses a loss
	case !out.begun:
		writeWithin(w, writeTime)
		s.fail(w, r, err)
	default:
		p := s.problemFor(err)
		p.RequestID = requestID(w)
		s.log(w, r, p, err)
		text, _ := json.Marshal(p)        // no field can fail to encode
		_ = out.write(problemFrame, text) // the client may be gone
	}
}

func (s *server) readExportRequest(r *http.Request) ([]byte, error) {
	if err := mustBeJSON(r.Header); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, bodyError(err)
	}
	if s.ExportBytes == nil {
		return body, nil
	}
	return body, chargeBuilt(r, s.ExportBytes(body))
}

// frameWriter sends status 200 with its first frame.
type frameWriter struct {
	mu    sync.Mutex
	w     http.ResponseWriter
	begun bool
	err   error // of the first failed write
}

func (f *frameWriter) write(kind byte, content []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.begun {
		f.begun = true
		f.w.Header().Set("Content-Type", framesType)
		f.w.Header().Set("X-Accel-Buffering", "no")
	}
	if f.err == nil {
		f.err = f.send(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(content))), content)
	}
	return f.err
}

func (f *frameWriter) send(header, content []byte) error {
	writeWithin(f.w, writeTime)
	defer writeWithin(f.w, keepAliveEvery+writeTime) // HTTP/2 also applies the deadline between writes
	if _, err := f.w.Write(header); err != nil {
		return err
	}
	if _, err := f.w.Write(content); err != nil {
		return err
	}
	return http.NewResponseController(f.w).Flush()
}

// keepAlive lets clients and proxies tell a long listing or wait from a dead server. stop can be called repeatedly.
func (f *frameWriter) keepAlive() (stop func()) {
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
				_ = f.write(keepAliveFrame, nil) // the next message returns the error
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stopping)
		running.Wait()
	})
}
