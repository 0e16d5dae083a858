package relay

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"net"
	"slices"
)

// A message is encrypted with AES-256-GCM under its own key. Each block is sealed separately, so
// that a receiver can verify and pass on a message without holding all of it.
const (
	secretBytes = 32
	blockBytes  = 16 << 10
	tagBytes    = 16
)

func sealedBytes(n int) int { return n + (n+blockBytes-1)/blockBytes*tagBytes }

func (p *pointer) cipher() (cipher.AEAD, error) {
	block, err := aes.NewCipher(p.secret[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// nonceAt is the position of a block in its message.
func nonceAt(position int) []byte {
	return binary.BigEndian.AppendUint32(make([]byte, 8, 12), uint32(position))
}

// seal encrypts the message into its place in the object.
func (p *pointer) seal(object []byte, parts net.Buffers) error {
	aead, err := p.cipher()
	if err != nil {
		return err
	}
	parts = slices.Clone(parts) // reading consumes the list
	for at := 0; at < p.length; at += blockBytes {
		block := object[p.offset+sealedBytes(at):][:min(blockBytes, p.length-at)]
		_, _ = parts.Read(block) // the last block comes with io.EOF
		aead.Seal(block[:0], nonceAt(at), block, nil)
	}
	return nil
}
