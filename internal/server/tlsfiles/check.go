package tlsfiles

import (
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// CheckPair loads a certificate and its key as servers and clients do.
func CheckPair(cert, key string) error {
	texts, _, err := readAll(cert, key)
	if err == nil {
		_, err = pair(cert, key, texts[0], texts[1])
	}
	return errors.Join(err, damagedBlocks(cert, texts[0]), damagedBlocks(key, texts[1]))
}

// CheckAuthorities loads a file of CAs as servers and clients do. It also reports the blocks that they would skip.
func CheckAuthorities(name string) error {
	text, err := readFile(name)
	if err != nil {
		return err
	}
	_, err = authorities(name, text)
	return errors.Join(err, damagedBlocks(name, text))
}

// damagedBlocks names the first line of each PEM block that cannot be decoded.
func damagedBlocks(name string, text []byte) error {
	var errs []error
	parts := strings.Split("\n"+string(text), "\n"+pemBegin)
	line := 0
	for i, part := range parts[1:] {
		line += strings.Count(parts[i], "\n") + 1
		if block, _ := pem.Decode([]byte(pemBegin + part)); block == nil {
			errs = append(errs, fmt.Errorf("%s: line %d: the PEM block is truncated or corrupt; copy it again", name, line))
		}
	}
	return errors.Join(errs...)
}
