package recordjson

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Parser reads the usual records in one pass, where encoding/json takes four. It leaves everything else to that, including all that is
// wrong. The zero value is ready for use.
type Parser struct {
	rest     []byte
	unquoted []byte // The last string.
	declined bool
}

// Parse returns the record at the start of text as encoding/json would, and its size. The record does not refer to text. The size is 0 if
// text does not begin with a whole and valid record, or if that has an unusual field or spelling.
func (p *Parser) Parse(text []byte) (j Record, size int) {
	p.rest = text
	p.declined = false
	for more := p.open('{', '}'); more; more = p.next('}') {
		switch string(p.name()) {
		case "topic":
			j.Topic = string(p.string())
		case "partition":
			j.Partition = new(int32(p.number(32)))
		case "offset":
			j.Offset = new(p.number(64))
		case "leader_epoch":
			j.LeaderEpoch = new(int32(p.number(32)))
		case "topic_partitions":
			j.TopicPartitions = int(p.number(32))
		case "timestamp":
			j.Timestamp = new(p.number(64))
		case "timestamp_type":
			j.TimestampType = string(p.string())
		case "key":
			j.Key = p.optional()
		case "key_base64":
			j.KeyBase64 = new(string(p.string()))
		case "value":
			j.Value = p.optional()
		case "value_base64":
			j.ValueBase64 = new(string(p.string()))
		case "headers":
			p.require(j.Headers == nil) // encoding/json would merge two lists.
			j.Headers = p.headers()
		case "delivery_count":
			j.DeliveryCount = int32(p.number(32))
		default:
			p.require(false)
		}
	}

	if p.declined {
		return Record{}, 0
	}
	return j, len(text) - len(p.rest)
}

func (p *Parser) headers() []Header {
	headers := []Header{}
	for more := p.open('[', ']'); more; more = p.next(']') {
		var h Header
		for more := p.open('{', '}'); more; more = p.next('}') {
			switch string(p.name()) {
			case "key":
				h.Key = new(string(p.string()))
			case "key_base64":
				h.KeyBase64 = new(string(p.string()))
			case "value":
				h.Value = p.optional()
			case "value_base64":
				h.ValueBase64 = new(string(p.string()))
			default:
				p.require(false)
			}
		}
		headers = append(headers, h)
	}
	return headers
}

// require declines the record unless ok is set. Nothing is left to read then, so every loop ends.
func (p *Parser) require(ok bool) {
	if !ok {
		p.declined = true
		p.rest = nil
	}
}

func (p *Parser) skipSpace() {
	for len(p.rest) > 0 && (p.rest[0] == ' ' || p.rest[0] == '\n' || p.rest[0] == '\r' || p.rest[0] == '\t') {
		p.rest = p.rest[1:]
	}
}

// take reads c if that is the next token.
func (p *Parser) take(c byte) bool {
	p.skipSpace()
	found := len(p.rest) > 0 && p.rest[0] == c
	if found {
		p.rest = p.rest[1:]
	}
	return found
}

// open enters an object or an array, and reports whether it has an element.
func (p *Parser) open(begin, end byte) bool {
	p.require(p.take(begin))
	return !p.take(end) && !p.declined
}

// next reports whether another element follows.
func (p *Parser) next(end byte) bool {
	more := p.take(',')
	p.require(more || p.take(end))
	return more
}

func (p *Parser) name() []byte {
	name := p.string()
	p.require(p.take(':'))
	return name
}

// number reads an integer that is not negative. Whatever follows its digits is left for next to decline.
func (p *Parser) number(bits int) int64 {
	p.skipSpace()
	size := 0
	for size < len(p.rest) && p.rest[size] >= '0' && p.rest[size] <= '9' {
		size++
	}

	digits := p.rest[:size]
	p.rest = p.rest[size:]
	n, err := strconv.ParseInt(string(digits), 10, bits)
	p.require(err == nil && (size == 1 || digits[0] != '0'))
	return n
}

func (p *Parser) optional() Optional {
	p.skipSpace()
	if rest, ok := bytes.CutPrefix(p.rest, []byte("null")); ok {
		p.rest = rest
		return Optional{there: true}
	}
	return Optional{there: true, text: append([]byte{}, p.string()...)}
}

// string returns bytes that are valid until the next call.
func (p *Parser) string() []byte {
	p.require(p.take('"'))
	text, rest := p.unquoted[:0], p.rest
	for {
		n := plainRun(rest)
		text = append(text, rest[:n]...)
		rest = rest[n:]
		if len(rest) > 0 && rest[0] == '"' {
			p.unquoted, p.rest = text, rest[1:]
			return text
		}

		r, size := character(rest)
		if size == 0 {
			p.require(false)
			return nil
		}
		text = utf8.AppendRune(text, r)
		rest = rest[size:]
	}
}

// character reads an escape or a character beyond ASCII. The size is 0 for anything else.
func character(b []byte) (r rune, size int) {
	const unitBytes = len(`\u0000`)
	if len(b) < 2 {
		return 0, 0
	}
	if b[0] != '\\' {
		if r, size = utf8.DecodeRune(b); size == 1 {
			return 0, 0
		}
		return r, size
	}
	if short := strings.IndexByte(shortEscapes+"/", b[1]); short >= 0 {
		return rune((shortEscaped + "/")[short]), 2
	}

	r, ok := codeUnit(b)
	if !ok {
		return 0, 0
	}
	if !utf16.IsSurrogate(r) {
		return r, unitBytes
	}
	low, _ := codeUnit(b[unitBytes:])
	if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
		return 0, 0
	}
	return r, 2 * unitBytes
}

func codeUnit(b []byte) (_ rune, ok bool) {
	if len(b) < len(`\u0000`) || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	return rune(n), err == nil
}
