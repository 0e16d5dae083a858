package bulk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/rowformat"
)

func TestInputPausedMidLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		defer func() { _ = w.Close() }() // it cannot fail
		write := func(text string) {
			if _, err := io.WriteString(w, text); err != nil {
				t.Fatal(err)
			}
		}
		ctx, signal := context.WithCancel(t.Context())
		out := make(chan chunk)
		go readChunks(ctx, r, rowformat.Splitter{Format: rowformat.Lines}, batchBytes, out)
		write("one\ntwo\nth")
		synctest.Wait()
		select {
		case c := <-out:
			if len(c.records) != 2 {
				t.Errorf("got %v", c.records)
			}
		default:
			t.Error("complete lines were held back")
		}
		write("ree\n")
		signal()
		write("four\nfi") // still in the pipe at the signal
		synctest.Wait()
		if c := <-out; len(c.records) != 2 || string(c.records[0].Data) != "three" || string(c.records[1].Data) != "four" || !errors.Is(c.err, context.Canceled) {
			t.Errorf("after the signal: %v, %v", c.records, c.err)
		}
	})
}

// TestReadChunks: lines come in order, each once, in chunks within the bound; a line that is
// larger is a chunk of its own; what a pause leaves is sent.
func TestReadChunks(t *testing.T) {
	var in bytes.Buffer
	var want []string
	for i := range 200 {
		line := fmt.Sprintf("%d-%s", i, strings.Repeat("x", i*977%200_000))
		want = append(want, line)
		in.WriteString(line + "\n")
	}
	large := strings.Repeat("y", 3*batchBytes)
	want = append(want, large, "", "last")
	in.WriteString(large + "\n\nlast") // without an end
	out := make(chan chunk)
	go readChunks(t.Context(), &in, rowformat.Splitter{Format: rowformat.Lines}, batchBytes, out)
	next := 0
	for c := range out {
		if c.bytes > batchBytes && len(c.records) > 1 {
			t.Errorf("line %d: %d lines of %d bytes in one chunk", next+1, len(c.records), c.bytes)
		}
		for _, line := range c.records {
			if string(line.Data) != want[next] || line.Line != next+1 {
				t.Fatalf("line %d is not what was written", next+1)
			}
			next++
		}
		if c.err != nil && (!errors.Is(c.err, io.EOF) || next != len(want)) {
			t.Errorf("after %d of %d lines: %v", next, len(want), c.err)
		}
	}
	if next != len(want) {
		t.Errorf("%d of %d lines", next, len(want))
	}
	// A line that is there is not held back for those that are not.
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Close() }() // nothing is buffered
	out = make(chan chunk)
	ctx, stop := context.WithCancel(t.Context())
	go readChunks(ctx, r, rowformat.Splitter{Format: rowformat.Lines}, batchBytes, out)
	for _, text := range []string{"one", "two"} {
		if _, err := w.WriteString(text + "\n"); err != nil {
			t.Fatal(err)
		}
		if c := <-out; len(c.records) != 1 || string(c.records[0].Data) != text {
			t.Fatalf("%v", c.records)
		}
	}
	stop()
	_ = r.Close() // ends the read
	if c := <-out; c.err == nil {
		t.Errorf("the last chunk has no error: %+v", c)
	}
}

func FuzzReadChunks(f *testing.F) {
	f.Add("a\n\nbcd\r\nlast", uint8(3))
	f.Fuzz(func(t *testing.T, in string, most uint8) {
		out := make(chan chunk)
		go readChunks(t.Context(), iotest.OneByteReader(strings.NewReader(in)), rowformat.Splitter{Format: rowformat.Lines}, int(most), out)
		var got []byte
		for c := range out {
			for _, line := range c.records {
				got = append(append(got, line.Data...), '\n')
			}
		}
		if in != "" && !strings.HasSuffix(in, "\n") {
			in += "\n"
		}
		if string(got) != in {
			t.Errorf("got %q, want %q", got, in)
		}
	})
}

func TestBacklogIsReadInFullChunks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		chunks := make(chan chunk)
		decoder := rowformat.Decoder{Format: rowformat.Lines}
		go readChunks(t.Context(), r, decoder.Splitter(), chunkBytes, chunks)
		go func() {
			for range chunkBytes/blockBytes + 1 {
				if _, err := w.Write(bytes.Repeat([]byte("1234567\n"), blockBytes/8)); err != nil {
					t.Error(err)
				}
				time.Sleep(backlogPause / 2)
			}
		}()
		if c := <-chunks; c.bytes != chunkBytes || !c.moreReady {
			t.Errorf("the first chunk has %d bytes, want %d with more ready", c.bytes, chunkBytes)
		}
		if c := <-chunks; c.bytes != blockBytes || c.moreReady {
			t.Errorf("the chunk before a pause has %d bytes, want %d with no more ready", c.bytes, blockBytes)
		}
		time.Sleep(2 * chunkBytes / blockBytes * backlogPause)
		stopOnError(t, w.Close())
		for range chunks { //nolint:revive // wait for readChunks
		}
	})
}
