package client

import (
	"bytes"
	"math"

	"github.com/strandline/strandline/segment"
)

// multiResponse has one result for each append of the request, in order.
type multiResponse struct {
	Shards  uint32        `json:"shards"`
	Results []multiResult `json:"results"`
}

type multiResult struct {
	Appended
	Pending bool     `json:"pending"`
	Error   *Problem `json:"error"`
}

func (a *answer) multiResponse(appends []*pendingAppend) (multiResponse, error) {
	if resp, ok := scanSuccesses(a.body, appends); ok {
		return resp, nil
	}
	var resp multiResponse
	err := a.into(&resp)
	return resp, err
}

// scanSuccesses reads a response in the exact form that a server writes when every append is new
// and its name is plain ASCII. That takes a fraction of the time of encoding/json.
func scanSuccesses(body []byte, appends []*pendingAppend) (multiResponse, bool) {
	s := formScanner{rest: body}
	resp := multiResponse{Shards: uint32(s.number(`{"shards":`, math.MaxUint32)), Results: make([]multiResult, len(appends))}
	start := `,"results":[{"stream":"`
	for i := range resp.Results {
		resp.Results[i].Appended = Appended{
			Stream:     s.text(start, appends[i].to.stream),
			Epoch:      segment.Epoch(s.number(`,"epoch":`, math.MaxInt32)),
			Shard:      segment.Shard(s.number(`,"shard":`, math.MaxInt32)),
			Term:       segment.Term(s.number(`,"term":`, math.MaxInt32)),
			First:      segment.Seq(s.number(`,"first":`, math.MaxInt64)),
			Last:       segment.Seq(s.number(`,"last":`, math.MaxInt64)),
			Rows:       int(s.number(`,"rows":`, math.MaxInt32)),
			FirstToken: s.text(`,"first_token":"`, ""),
		}
		resp.Results[i].LastToken = s.text(`,"last_token":"`, resp.Results[i].FirstToken)
		s.rest, resp.Results[i].Pending = bytes.CutPrefix(s.rest, []byte(`,"pending":true`))
		start = `},{"stream":"`
	}
	return resp, len(appends) > 0 && string(s.rest) == "}]}\n"
}

// formScanner reads JSON of a known form. After any difference from that form, rest is empty.
type formScanner struct{ rest []byte }

// after takes the input that follows prefix. The caller puts back what it does not use.
func (s *formScanner) after(prefix string) []byte {
	rest, found := bytes.CutPrefix(s.rest, []byte(prefix))
	s.rest = nil
	if !found {
		return nil
	}
	return rest
}

func (s *formScanner) number(prefix string, most uint64) (n uint64) {
	const maxDigits = 19 // cannot overflow
	b, digits := s.after(prefix), 0
	for ; digits < min(len(b), maxDigits) && b[digits]-'0' <= 9; digits++ {
		n = 10*n + uint64(b[digits]-'0')
	}
	leadingZero := digits > 1 && b[0] == '0'
	if digits > 0 && !leadingZero && n <= most {
		s.rest = b[digits:]
	}
	return n
}

// text reads a string whose opening quote ends prefix. It does not allocate one that equals likely.
func (s *formScanner) text(prefix, likely string) string {
	b := s.after(prefix)
	for i, c := range b {
		if c == '"' {
			s.rest = b[i+1:]
			if string(b[:i]) == likely {
				return likely
			}
			return string(b[:i])
		}
		if c < ' ' || c > '~' || c == '\\' {
			break
		}
	}
	return ""
}
