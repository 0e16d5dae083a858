package importwire

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

const encodedSpan = "\x01\x00" + "\x00\x00\x00\x00\x00\x00\x00\x02" + "\x00\x00\x00\x00\x00\x00\x01\x00" + "c/t"

func TestFormats(t *testing.T) {
	if got, err := ParseSpan([]byte(encodedSpan)); err != nil || got != (Span{Source: "c/t", From: 2, To: 256}) {
		t.Errorf("got %+v, %v", got, err)
	}
	want := State{Copying, "c/t", time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	if got, err := ParseState("copying c/t 2026-01-02T03:04:05Z"); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestInvalidInput(t *testing.T) {
	for _, b := range [][]byte{
		nil, []byte("\x02" + encodedSpan[1:]), []byte("\x01\x02" + encodedSpan[2:]), Span{}.Encode(),
		Span{Source: "s", From: -1}.Encode(), Span{Source: "s", From: 1}.Encode(), Span{Source: "s", From: 1, To: 2, Trimmed: true}.Encode(),
	} {
		if _, err := ParseSpan(b); err == nil {
			t.Errorf("the span %q was accepted", b)
		}
	}
	for _, text := range []string{"", "copying", "paused s", "copying s today", "copying \x1b[2J", "copying é", "copying " + strings.Repeat("s", maxSourceBytes+1)} {
		if _, err := ParseState(text); err == nil {
			t.Errorf("the state %q was accepted", text)
		}
	}
}

func FuzzRoundTrip(f *testing.F) {
	f.Add([]byte(encodedSpan), "finished c/t 2026-01-02T03:04:05Z")
	f.Add(Span{Source: "s", To: 9, Trimmed: true}.Encode(), "abandoned s")
	f.Fuzz(func(t *testing.T, b []byte, text string) {
		if span, err := ParseSpan(b); err == nil && !bytes.Equal(span.Encode(), b) {
			t.Errorf("%q became %q", b, span.Encode())
		}
		state, err := ParseState(text)
		if err != nil {
			return
		}
		state.Started = state.Started.Truncate(time.Second)
		if again, err := ParseState(state.String()); err != nil || again != state {
			t.Errorf("%+v became %+v, %v", state, again, err)
		}
	})
}
