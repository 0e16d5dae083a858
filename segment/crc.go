package segment

import (
	"encoding/binary"

	"github.com/klauspost/crc32"
)

// castagnoli is a constant table; nothing writes to it.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func crcUpdate(crc uint32, p []byte) uint32 { return crc32.Update(crc, castagnoli, p) }

// kindCRCs are the CRCs of each kind and the pad of three zeros behind it. A constant
// table; nothing writes to it.
var kindCRCs = func() (t [KindDigest + 1]uint32) {
	for k := range t {
		t[k] = crcUpdate(0, []byte{byte(k), 0, 0, 0})
	}
	return t
}()

// payloadCRC covers kind, pad and payload. In a segment the header CRC covers
// kind and pad too; in a chunk nothing else does.
func payloadCRC(header, payload []byte) uint32 {
	if k := header[4]; int(k) < len(kindCRCs) && header[5]|header[6]|header[7] == 0 {
		return crcUpdate(kindCRCs[k], payload)
	}
	return crcUpdate(crcUpdate(0, header[4:8]), payload)
}

// headerCRC covers the first 16 bytes of a frame's header, the segment's UUID
// and the frame's offset, so that a frame which is somebody's payload, stands
// elsewhere or belongs to another segment never validates.
//
// It uses tables, because slices of the UUID and the offset would escape through the
// indirect call in crc32.Update and cost an allocation per frame.
func headerCRC(header []byte, u UUID, off int64) uint32 {
	crc := crcWord(^uint32(0), le.Uint64(header))
	crc = crcWord(crc, le.Uint64(header[8:]))
	crc = crcWord(crc, le.Uint64(u[:]))
	crc = crcWord(crc, le.Uint64(u[8:]))
	return ^crcWord(crc, uint64(off))
}

// slicing is the constant table of the slicing-by-8 algorithm.
var slicing = func() (t [8]crc32.Table) {
	t[0] = *castagnoli
	for k := 1; k < len(t); k++ {
		for i, crc := range t[k-1] {
			t[k][i] = t[0][byte(crc)] ^ crc>>8
		}
	}
	return t
}()

// crcWord adds eight little-endian bytes to an inverted CRC.
func crcWord(crc uint32, v uint64) uint32 {
	t, low := &slicing, uint32(v)^crc
	return t[0][byte(v>>56)] ^ t[1][byte(v>>48)] ^ t[2][byte(v>>40)] ^ t[3][byte(v>>32)] ^
		(t[4][byte(low>>24)] ^ t[5][byte(low>>16)]) ^ (t[6][byte(low>>8)] ^ t[7][byte(low)])
}

var le = binary.LittleEndian
