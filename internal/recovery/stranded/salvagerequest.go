package stranded

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/strandline/strandline/segment"
)

// SalvageRequest is what salvage asks a shard's owner to check before it appends quarantined rows.
// Every part is optional. It is sent as the append's if-last condition, with the parts in this order:
//
//	term:EPOCH.TERM/                       Owner, since release 0.4.0
//	unchanged:FROM-FRAME/                  Order, since 0.4.0
//	undeleted:TOKEN                        Undeleted, since 0.3.0
//	;ALIASED,UNSENT,SUM,SEQUENCE,PRODUCER  Origin, since 0.4.0
//
// A writer rejects a request with a part that it does not know as invalid.
type SalvageRequest struct {
	// Owner limits the append to one term. Another owner may lack the appends before this one, and
	// would refuse those once it has stored it.
	Owner *OwnerTerm
	// Order is set for a compacted partition.
	Order *SalvageOrder
	// Undeleted refuses the append if a delete or trim covers the rows. It has the position of the
	// fork and the term of the rows.
	Undeleted *segment.Token
	// IfLast is any other text in the place of Undeleted. The owner treats it as an ordinary
	// condition, and so rejects a malformed request. Salvage itself never sets it.
	IfLast string
	// Origin is set if the rows are a whole append by a producer.
	Origin *SalvageOrigin
}

// OwnerTerm identifies one ownership of a shard.
type OwnerTerm struct {
	Epoch segment.Epoch
	Term  segment.Term
}

// SalvageOrder refuses an append if the partition has newer rows that salvage has not checked.
type SalvageOrder struct {
	// From has the position of the first row that salvage has not checked, and the quarantine's first term.
	From segment.Token
	// Frame is where the frame's last row was in the quarantine.
	Frame segment.Token
}

// Continues reports whether o belongs to the same salvage as a partition's previous append, and is
// not for an earlier frame. previous is nil if that append had no order.
func (o *SalvageOrder) Continues(previous *SalvageOrder) bool {
	if previous == nil {
		return false
	}
	sameSalvage := previous.From == o.From && previous.Frame.Epoch == o.Frame.Epoch
	return sameSalvage && previous.Frame.Seq <= o.Frame.Seq
}

// SalvageOrigin identifies an append by what its client sent, so that the owner recognises other copies.
type SalvageOrigin struct {
	Producer string
	Sequence uint64
	// Sum is a checksum of the rows, without the fields that can differ in a retry.
	Sum uint64
	// Aliased is set for a producer's first and last appends in a quarantine. No others were retried.
	Aliased bool
	// Unsent makes the owner refuse the rows if the client has reached this sequence.
	Unsent bool
}

const (
	ownerMark     = "term:"
	orderMark     = "unchanged:"
	undeletedMark = "undeleted:"
	originMark    = ";"
)

// String returns the request as an if-last condition. It is empty for the zero request.
func (r SalvageRequest) String() string {
	var b []byte
	if o := r.Owner; o != nil {
		b = fmt.Appendf(b, "%s%d.%d/", ownerMark, o.Epoch, o.Term)
	}
	if o := r.Order; o != nil {
		b = fmt.Appendf(b, "%s%s-%s/", orderMark, o.From, o.Frame)
	}
	if r.Undeleted != nil {
		b = fmt.Appendf(b, "%s%s", undeletedMark, r.Undeleted)
	}
	b = append(b, r.IfLast...)
	if o := r.Origin; o != nil {
		b = fmt.Appendf(b, "%s%t,%t,%d,%d,%s", originMark, o.Aliased, o.Unsent, o.Sum, o.Sequence, o.Producer)
	}
	return string(b)
}

// ParseSalvageRequest is the inverse of String. Whatever is not a well-formed part is left in IfLast.
func ParseSalvageRequest(text string) SalvageRequest {
	var r SalvageRequest
	r.Owner, text = cutOwner(text)
	r.Order, text = cutOrder(text)
	r.Origin, text = cutOrigin(text)
	r.Undeleted, r.IfLast = cutUndeleted(text)
	return r
}

// Each of the following functions returns its part and the remaining text, or nil and the whole text.
// It accepts a part only if String reproduces it, which also catches the errors that it ignores.

func cutOwner(text string) (*OwnerTerm, string) {
	part, _, _ := strings.Cut(strings.TrimPrefix(text, ownerMark), "/")
	epochText, termText, _ := strings.Cut(part, ".")
	epoch, _ := strconv.ParseUint(epochText, 10, 32)
	term, _ := strconv.ParseUint(termText, 10, 64)
	owner := &OwnerTerm{Epoch: segment.Epoch(epoch), Term: segment.Term(term)}
	if rest, ok := strings.CutPrefix(text, SalvageRequest{Owner: owner}.String()); ok {
		return owner, rest
	}
	return nil, text
}

func cutOrder(text string) (*SalvageOrder, string) {
	part, found := strings.CutPrefix(text, orderMark)
	if !found {
		return nil, text
	}
	part, _, _ = strings.Cut(part, "/")
	from, frame, _ := strings.Cut(part, "-")
	order := new(SalvageOrder)
	order.From, _ = segment.ParseToken(from)
	order.Frame, _ = segment.ParseToken(frame)
	if rest, ok := strings.CutPrefix(text, SalvageRequest{Order: order}.String()); ok {
		return order, rest
	}
	return nil, text
}

func cutOrigin(text string) (*SalvageOrigin, string) {
	rest, part, _ := strings.Cut(text, originMark)
	fields := strings.SplitN(part, ",", 5) // the producer is last, and may contain any separator
	if len(fields) < 5 || fields[4] == "" {
		return nil, text
	}
	origin := &SalvageOrigin{Aliased: fields[0] == "true", Unsent: fields[1] == "true", Producer: fields[4]}
	origin.Sum, _ = strconv.ParseUint(fields[2], 10, 64)
	origin.Sequence, _ = strconv.ParseUint(fields[3], 10, 64)
	if (SalvageRequest{IfLast: rest, Origin: origin}).String() != text {
		return nil, text
	}
	return origin, rest
}

func cutUndeleted(text string) (*segment.Token, string) {
	fork, _ := segment.ParseToken(strings.TrimPrefix(text, undeletedMark))
	if (SalvageRequest{Undeleted: &fork}).String() != text {
		return nil, text
	}
	return &fork, ""
}
