package stranded

import (
	"math"
	"reflect"
	"testing"

	"github.com/strandline/strandline/segment"
)

// releasedSalvageRequests returns the conditions that releases send and accept. They must never change.
func releasedSalvageRequests() map[string]SalvageRequest {
	owner := &OwnerTerm{Epoch: 2, Term: 7}
	fork := &segment.Token{Epoch: 1, Term: 3, Seq: 40}
	order := &SalvageOrder{From: segment.Token{Epoch: 1, Term: 2, Seq: 41}, Frame: segment.Token{Epoch: 1, Term: 3, Seq: 49}}
	origin := &SalvageOrigin{Producer: "p", Sequence: 5, Sum: 99, Aliased: true}
	unusual := &SalvageOrigin{Producer: "a/b;c,d", Sum: math.MaxUint64, Unsent: true}
	return map[string]SalvageRequest{
		// 0.1.0 and 0.2.0
		"": {},
		// 0.3.0
		"undeleted:e1.t3.40": {Undeleted: fork},
		// 0.4.0
		"term:2.7/undeleted:e1.t3.40":                    {Owner: owner, Undeleted: fork},
		"undeleted:e1.t3.40;true,false,99,5,p":           {Undeleted: fork, Origin: origin},
		"unchanged:e1.t2.41-e1.t3.49/undeleted:e1.t3.40": {Order: order, Undeleted: fork},

		"term:2.7/unchanged:e1.t2.41-e1.t3.49/undeleted:e1.t3.40;true,false,99,5,p": {Owner: owner, Order: order, Undeleted: fork, Origin: origin},
		// 0.4.0 with --include-deleted
		"term:2.7/":                                  {Owner: owner},
		"term:2.7/;true,false,99,5,p":                {Owner: owner, Origin: origin},
		"unchanged:e1.t2.41-e1.t3.49/":               {Order: order},
		";false,true,18446744073709551615,0,a/b;c,d": {Origin: unusual},
	}
}

func TestSalvageRequestKeepsTheReleasedSyntax(t *testing.T) {
	t.Parallel()
	for text, request := range releasedSalvageRequests() {
		if got := request.String(); got != text {
			t.Errorf("%q is sent as %q", text, got)
		}
		if got := ParseSalvageRequest(text); !reflect.DeepEqual(got, request) {
			t.Errorf("%q is parsed as %#v", text, got)
		}
	}
}

func TestSalvageRequestDropsNoUnknownText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"none", "e1.t3.40", "2.7/", "term:2.7", "term:02.7/", "term:4294967296.7/", "term:x/undeleted:e1.t3.40",
		"unchanged:e1.t2.3/", "undeleted:", "undeleted:e1.t3.40/", "undeleted:e1.t3.40;",
		";true,false,1,2,", ";yes,false,1,2,p", ";true,false,-1,2,p",
	} {
		if got := ParseSalvageRequest(text); got != (SalvageRequest{IfLast: text}) {
			t.Errorf("%q is parsed as %#v", text, got)
		}
	}
}

func FuzzSalvageRequest(f *testing.F) {
	for text := range releasedSalvageRequests() {
		f.Add(text, uint64(len(text)))
	}
	f.Fuzz(func(t *testing.T, text string, n uint64) {
		if got := ParseSalvageRequest(text).String(); got != text {
			t.Errorf("%q reads back as %q", text, got)
		}
		token := segment.Token{Epoch: segment.Epoch(n), Term: segment.Term(^n), Seq: segment.Seq(n >> 1)}
		var want SalvageRequest
		if n&1 != 0 {
			want.Owner = &OwnerTerm{Epoch: token.Epoch, Term: token.Term}
		}
		if n&2 != 0 {
			want.Order = &SalvageOrder{From: token, Frame: segment.Token{Seq: segment.Seq(n)}}
		}
		if n&4 != 0 {
			want.Undeleted = &token
		}
		if text != "" {
			want.Origin = &SalvageOrigin{Producer: text, Sequence: n, Sum: ^n, Aliased: n&8 != 0, Unsent: n&16 != 0}
		}
		if got := ParseSalvageRequest(want.String()); !reflect.DeepEqual(got, want) {
			t.Errorf("%q is parsed as %#v", want, got)
		}
	})
}
