package rowformat

import (
	"math/bits"
	"strings"
)

// anchorBytes are usual in addresses and IDs, and the rarest in rows comes first. No other character
// is normalised to one of them.
const anchorBytes = "@_-"

// textAnchor rules out most data for texts that all have one byte, as addresses have @. It finds that
// byte, and looks up the word on each side of it, so it neither copies the data nor hashes all of it.
//
// A text is known only by its plain bytes next to the anchor: ASCII other than white space. Data can
// spell those in another case, or with characters outside ASCII, next to which nothing is ruled out.
type textAnchor struct {
	anchor byte
	after  uint64 // masks the plain bytes that all texts have after the anchor
	groups []anchorGroup
}

// anchorGroup is the texts with one number of plain bytes before the anchor. Most groups are small
// enough for their filters to stay in the cache.
type anchorGroup struct {
	before uint64 // masks those bytes
	filter bitFilter
}

// newTextAnchor takes loosened texts by number. It returns nil if they share no anchor.
func newTextAnchor(texts int, textOf func(int) string) *textAnchor {
	for _, anchor := range []byte(anchorBytes) {
		a := &textAnchor{anchor: anchor}
		if a.index(texts, textOf) {
			return a
		}
	}
	return nil
}

func (a *textAnchor) index(texts int, textOf func(int) string) (allHaveAnchor bool) {
	var sizes [wordBytes + 1]int
	plainAfter := wordBytes
	for i := range texts {
		text := textOf(i)
		at := strings.IndexByte(text, a.anchor)
		if at < 0 {
			return false
		}
		before, after := wordsAround([]byte(text), at)
		sizes[plainBytes(before)]++
		plainAfter = min(plainAfter, plainBytes(after))
	}
	a.after = firstBytes(plainAfter)
	var groups [len(sizes)]anchorGroup
	for plainBefore, size := range sizes {
		if size > 0 {
			groups[plainBefore] = anchorGroup{firstBytes(plainBefore), newBitFilter(size)}
			a.groups = append(a.groups, groups[plainBefore])
		}
	}
	for i := range texts {
		text := textOf(i)
		before, after := wordsAround([]byte(text), strings.IndexByte(text, a.anchor))
		g := &groups[plainBytes(before)]
		g.filter.add(a.hashOf(g, before, after))
	}
	return true
}

// wordsAround returns the bytes on each side of an offset, with the nearest first, and zeros beyond the data.
func wordsAround(data []byte, at int) (before, after uint64) {
	if at >= wordBytes && at+wordBytes < len(data) {
		return bits.ReverseBytes64(wordAt(data, at-wordBytes)), wordAt(data, at+1)
	}
	var padded [2*wordBytes + 1]byte
	copy(padded[max(wordBytes-at, 0):], data[max(at-wordBytes, 0):])
	return bits.ReverseBytes64(wordAt(padded[:], 0)), wordAt(padded[:], wordBytes+1)
}

// plainBytes counts the plain bytes with which a word starts.
func plainBytes(word uint64) int { return bits.TrailingZeros64((word|below(word, ' '+1))&highBits) / 8 }

func (a *textAnchor) hashOf(g *anchorGroup, before, after uint64) uint64 {
	high, low := bits.Mul64((before|caseBits)&g.before^hashFactor, (after|caseBits)&a.after^hashFactor)
	return high ^ low
}

// excludes reports that data has none of the texts in any spelling without escapes.
func (a *textAnchor) excludes(data []byte) bool {
	for at := indexOrEnd(data, 0, a.anchor); at < len(data); at = indexOrEnd(data, at+1, a.anchor) {
		before, after := wordsAround(data, at)
		if (before|after&a.after)&highBits != 0 {
			return false
		}
		for i := range a.groups {
			if g := &a.groups[i]; g.filter.mayHave(a.hashOf(g, before, after)) {
				return false
			}
		}
	}
	return true
}
