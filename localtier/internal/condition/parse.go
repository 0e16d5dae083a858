package condition

import (
	"fmt"
	"strings"

	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// NoRows is the position of an empty stream.
const NoRows = "none"

// Parse returns a token whose omitted parts are zero. For an empty stream, all are.
func Parse(text string) (segment.Token, error) {
	if text == NoRows {
		return segment.Token{}, nil
	}
	full := text
	epoch, seq, hasEpoch := strings.Cut(text, ".")
	switch {
	case !hasEpoch:
		full = "e0.t0." + text
	case !strings.HasPrefix(text, "e"):
		full = "e" + epoch + ".t0." + seq
	}
	tok, err := segment.ParseToken(full)
	if err != nil || tok.Seq == 0 || hasEpoch && tok.Epoch == 0 {
		return tok, fmt.Errorf("%w: if-last position %.64q: use a token like e1.t3.4711, EPOCH.SEQ, a seq from 1, or none for an empty stream", shardenv.ErrInvalid, text)
	}
	return tok, nil
}
