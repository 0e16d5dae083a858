package segment

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Token is a position as clients are shown it: a row's seq, its epoch, and the term
// whose history the client read or wrote. The term is what tells a reader that comes
// back whether the rows after its own still are the ones that it would have met
// (catalog.CheckToken); a bare seq cannot.
type Token struct {
	Epoch Epoch
	Term  Term
	Seq   Seq
}

// String is the token's one form: e<epoch>.t<term>.<seq>, in decimal.
func (t Token) String() string {
	b := strconv.AppendUint(append(make([]byte, 0, 64), 'e'), uint64(t.Epoch), 10)
	b = strconv.AppendUint(append(b, ".t"...), uint64(t.Term), 10)
	return string(strconv.AppendUint(append(b, '.'), uint64(t.Seq), 10))
}

// Pos is the token without the term.
func (t Token) Pos() Pos { return Pos{t.Epoch, t.Seq} }

// termsPerShard is far more than any chain's number of takeovers.
const termsPerShard = 1_000_000_000

// WithShard adds a shard to a token's term. After a reshard, a consumer may receive rows of
// another shard, and its acknowledgement has to say which. Existing clients pass on a larger
// term unchanged, but would reject a new token syntax.
func (t Term) WithShard(s Shard) Term { return t + (Term(s)+1)*termsPerShard }

// SplitShard undoes WithShard. ok is false for a plain term.
func (t Term) SplitShard() (plain Term, s Shard, ok bool) {
	if t < termsPerShard || t/termsPerShard > math.MaxUint32 {
		return t, 0, false
	}
	return t % termsPerShard, Shard(t/termsPerShard - 1), true
}

// ParseToken is the inverse of Token.String. It accepts the one form only: what is
// compared and stored as text must not have two.
func ParseToken(s string) (Token, error) {
	bad := func() (Token, error) {
		return Token{}, fmt.Errorf("%w: position %q is not a token: expected e<epoch>.t<term>.<seq> in decimal, such as e1.t3.4711", ErrInvalid, s)
	}
	epoch, rest, ok := strings.Cut(s, ".t")
	if !ok || !strings.HasPrefix(epoch, "e") {
		return bad()
	}
	term, seq, ok := strings.Cut(rest, ".")
	if !ok {
		return bad()
	}
	e, err1 := strconv.ParseUint(epoch[1:], 10, 32)
	n, err2 := strconv.ParseUint(term, 10, 64)
	q, err3 := strconv.ParseUint(seq, 10, 64)
	t := Token{Epoch(e), Term(n), Seq(q)}
	if err1 != nil || err2 != nil || err3 != nil || t.String() != s { // leading zeros
		return bad()
	}
	return t, nil
}
