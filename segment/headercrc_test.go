package segment

import (
	stdcrc "hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestHeaderCRCIsCastagnoli(t *testing.T) {
	t.Parallel()
	random := rand.NewChaCha8([32]byte{})
	for range 1000 {
		var b [40]byte
		mustDo(random.Read(b[:]))(t)
		got, want := headerCRC(b[:], UUID(b[16:32]), int64(le.Uint64(b[32:]))), stdcrc.Checksum(b[:], stdcrc.MakeTable(stdcrc.Castagnoli))
		if got != want {
			t.Fatalf("CRC of %x is %x, want %x", b, got, want)
		}
	}
}
