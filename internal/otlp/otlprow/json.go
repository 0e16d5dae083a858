package otlprow

import (
	"math"
	"strconv"
	"unicode/utf8"
)

// AppendJSON appends the value as plain JSON. Integers are exact. Bytes are strings in base64, and NaN and
// the infinities are the strings "NaN", "Infinity" and "-Infinity". Invalid UTF-8 becomes U+FFFD.
func (v Value) AppendJSON(dst []byte) []byte {
	switch v.Kind {
	case String:
		return AppendJSONString(dst, v.bytes)
	case Bool:
		return strconv.AppendBool(dst, v.integer != 0)
	case Int:
		return strconv.AppendInt(dst, int64(v.integer), 10)
	case Double:
		if number := math.Float64frombits(v.integer); !math.IsNaN(number) && !math.IsInf(number, 0) {
			return appendDouble(dst, number)
		}
		fallthrough
	case Bytes:
		return append(v.AppendText(append(dst, '"')), '"')
	case Array:
		dst = append(dst, '[')
		for items := (fields{message: v.bytes}); items.find(listItems); {
			var item Value
			item.decode(items.bytes)
			dst = append(item.AppendJSON(dst), ',')
		}
		return closeList(dst, ']')
	case Map:
		return Attributes{message: v.bytes, number: listItems}.AppendJSON(dst)
	default:
		return append(dst, "null"...)
	}
}

// AppendJSON appends the attributes as one JSON object. A key that was sent twice appears twice.
func (a Attributes) AppendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	for pairs := (fields{message: a.message}); pairs.find(a.number); {
		key, value := decodePair(pairs.bytes)
		dst = append(AppendJSONString(dst, key), ':')
		dst = append(value.AppendJSON(dst), ',')
	}
	return closeList(dst, '}')
}

// AppendEntitiesJSON appends the resource's entity references as a JSON array.
func (r Resource) AppendEntitiesJSON(dst []byte) []byte {
	dst = append(dst, '[')
	for entities := (fields{message: r.Attributes.message}); entities.find(resourceEntities); {
		var schemaURL, typeName []byte
		for f := (fields{message: entities.bytes}); f.next(); {
			switch f.number {
			case entitySchemaURL:
				schemaURL = f.bytes
			case entityType:
				typeName = f.bytes
			}
		}
		dst = AppendJSONString(append(dst, `{"type":`...), typeName)
		dst = AppendJSONString(append(dst, `,"schema_url":`...), schemaURL)
		dst = appendStrings(append(dst, `,"id_keys":`...), entities.bytes, entityIDKeys)
		dst = appendStrings(append(dst, `,"description_keys":`...), entities.bytes, entityDescriptionKeys)
		dst = append(dst, "},"...)
	}
	return closeList(dst, ']')
}

func appendStrings(dst, message []byte, number uint32) []byte {
	dst = append(dst, '[')
	for f := (fields{message: message}); f.find(number); {
		dst = append(AppendJSONString(dst, f.bytes), ',')
	}
	return closeList(dst, ']')
}

// closeList ends an array or object whose every item was followed by a comma.
func closeList(dst []byte, bracket byte) []byte {
	if last := len(dst) - 1; dst[last] == ',' {
		dst = dst[:last]
	}
	return append(dst, bracket)
}

// AppendJSONString appends text as a JSON string. Each byte of invalid UTF-8 becomes U+FFFD.
func AppendJSONString(dst, text []byte) []byte {
	const hexDigits = "0123456789abcdef"
	dst = append(dst, '"')
	copied := 0
	for i := 0; i < len(text); i++ {
		c := text[i]
		if ' ' <= c && c < utf8.RuneSelf && c != '"' && c != '\\' {
			continue
		}
		if c >= utf8.RuneSelf {
			if _, size := utf8.DecodeRune(text[i:]); size > 1 {
				i += size - 1
				continue
			}
		}
		dst, copied = append(dst, text[copied:i]...), i+1
		switch {
		case c >= utf8.RuneSelf:
			dst = utf8.AppendRune(dst, utf8.RuneError)
		case c == '\n':
			dst = append(dst, `\n`...)
		case c == '\r':
			dst = append(dst, `\r`...)
		case c == '\t':
			dst = append(dst, `\t`...)
		case c < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&0xf])
		default:
			dst = append(dst, '\\', c)
		}
	}
	return append(append(dst, text[copied:]...), '"')
}

// appendDouble uses an exponent for the same magnitudes as JavaScript and encoding/json.
func appendDouble(dst []byte, number float64) []byte {
	switch magnitude := math.Abs(number); {
	case math.IsInf(number, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(number, -1):
		return append(dst, "-Infinity"...)
	case magnitude != 0 && (magnitude < 1e-6 || magnitude >= 1e21):
		return strconv.AppendFloat(dst, number, 'e', -1, 64)
	default:
		return strconv.AppendFloat(dst, number, 'f', -1, 64)
	}
}
