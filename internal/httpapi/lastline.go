package httpapi

import "bytes"

// errorLineStart begins every errorLine, and no row.
const errorLineStart = `{"error":`

// lastLine remembers how the last line of a body begins, while the body passes in pieces.
type lastLine struct {
	start []byte // at most as long as errorLineStart
	open  bool   // the line has no end yet
}

func (l *lastLine) add(piece []byte) {
	if len(piece) == 0 {
		return
	}
	text, ended := bytes.CutSuffix(piece, []byte{'\n'})
	previousEnd := bytes.LastIndexByte(text, '\n')
	if previousEnd >= 0 || !l.open {
		l.start, text = l.start[:0], text[previousEnd+1:]
	}
	l.start = append(l.start, text[:min(len(text), len(errorLineStart)-len(l.start))]...)
	l.open = !ended
}

func (l *lastLine) isError() bool { return !l.open && string(l.start) == errorLineStart }
