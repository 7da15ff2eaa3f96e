package certs

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"

	"millrace/meta/config"
)

// This file implements the password-based encryption that the libraries do not offer: for PEM keys in the form that Kafka
// reads, and for the certificates of a PKCS12 store together with their attributes.

const (
	oidPBES2       = "1.2.840.113549.1.5.13"
	oidPBKDF2      = "1.2.840.113549.1.5.12"
	oidSHA1And3DES = "1.2.840.113549.1.12.1.3"
	oidSHA1And2DES = "1.2.840.113549.1.12.1.4"
	iterationsMax  = 10_000_000 // this many take seconds of CPU
)

var (
	errDecryption = errors.New("the content does not decrypt")
	errParameters = errors.New("the parameters of the encryption are damaged")
)

// unsupportedError names an algorithm by its object identifier.
type unsupportedError string

func (oid unsupportedError) Error() string {
	name, ok := map[unsupportedError]string{
		"1.2.840.113549.1.5.3": "PBE-MD5-DES", "1.2.840.113549.1.5.10": "PBE-SHA1-DES",
		"1.2.840.113549.1.12.1.1": "PBE-SHA1-RC4-128", "1.2.840.113549.1.12.1.2": "PBE-SHA1-RC4-40",
		"1.2.840.113549.1.12.1.5": "PBE-SHA1-RC2-128", "1.2.840.113549.1.12.1.6": "PBE-SHA1-RC2-40",
	}[oid]
	if !ok {
		name = "the algorithm " + string(oid)
	}
	return fmt.Sprintf("it is encrypted with %s, which is not supported", name)
}

func decrypt(algorithm pkix.AlgorithmIdentifier, data []byte, password config.Secret) ([]byte, error) {
	var block cipher.Block
	var iv []byte
	var err error
	switch oid := algorithm.Algorithm.String(); oid {
	case oidSHA1And3DES, oidSHA1And2DES:
		block, iv, err = tripleDESCipher(algorithm, password)
	case oidPBES2:
		block, iv, err = pbes2Cipher(algorithm, password)
	default:
		err = unsupportedError(oid)
	}
	if err != nil {
		return nil, err
	}
	if len(iv) != block.BlockSize() || len(data) == 0 || len(data)%len(iv) != 0 {
		return nil, errParameters
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	last := plain[len(plain)-1:]
	plain, padded := bytes.CutSuffix(plain, bytes.Repeat(last, int(last[0])))
	if !padded || last[0] == 0 {
		return nil, errDecryption
	}
	return plain, nil
}

func tripleDESCipher(algorithm pkix.AlgorithmIdentifier, password config.Secret) (cipher.Block, []byte, error) {
	var p struct {
		Salt       []byte
		Iterations int
	}
	if !unmarshals(algorithm.Parameters.FullBytes, &p) || len(p.Salt) == 0 || p.Iterations < 1 || p.Iterations > iterationsMax {
		return nil, nil, errParameters
	}
	const forKey, forIV = 1, 2
	key := derivePKCS12(forKey, password, p.Salt, p.Iterations, 24)
	if algorithm.Algorithm.String() == oidSHA1And2DES {
		copy(key[16:], key)
	}
	block, err := des.NewTripleDESCipher(key)
	return block, derivePKCS12(forIV, password, p.Salt, p.Iterations, des.BlockSize), err
}

// derivePKCS12 is the key derivation of RFC 7292, appendix B.2, with SHA-1.
func derivePKCS12(purpose byte, password config.Secret, salt []byte, iterations, size int) (out []byte) {
	fill := func(b []byte) []byte { // repeats b to fill whole blocks
		n := (len(b) + sha1.BlockSize - 1) / sha1.BlockSize * sha1.BlockSize
		return bytes.Repeat(b, n/len(b)+1)[:n]
	}
	input := slices.Concat(fill(salt), fill(append(utf16BE(password), 0, 0)))
	for len(out) < size {
		sum := sha1.Sum(slices.Concat(fill([]byte{purpose}), input))
		for range iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)
		addend := fill(sum[:])
		for block := range slices.Chunk(input, sha1.BlockSize) {
			for i, carry := len(block)-1, 1; i >= 0; i-- {
				carry += int(block[i]) + int(addend[i])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:size]
}

// pbes2Cipher supports PBKDF2 with AES in CBC mode (RFC 8018), which keytool and OpenSSL write.
func pbes2Cipher(algorithm pkix.AlgorithmIdentifier, password config.Secret) (_ cipher.Block, iv []byte, _ error) {
	var p struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	var d struct {
		Salt       []byte
		Iterations int
		KeyLength  int                      `asn1:"optional"`
		PRF        pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if !unmarshals(algorithm.Parameters.FullBytes, &p) {
		return nil, nil, errParameters
	}
	aesKeyBytes := map[string]int{"2.16.840.1.101.3.4.1.2": 16, "2.16.840.1.101.3.4.1.22": 24, "2.16.840.1.101.3.4.1.42": 32}
	size := aesKeyBytes[p.Cipher.Algorithm.String()]
	switch {
	case p.Derivation.Algorithm.String() != oidPBKDF2:
		return nil, nil, unsupportedError(p.Derivation.Algorithm.String())
	case size == 0:
		return nil, nil, unsupportedError(p.Cipher.Algorithm.String())
	case !unmarshals(p.Derivation.Parameters.FullBytes, &d), !unmarshals(p.Cipher.Parameters.FullBytes, &iv), d.Iterations > iterationsMax:
		return nil, nil, errParameters
	}
	prf := map[string]func() hash.Hash{"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.9": sha256.New,
		"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New}[d.PRF.Algorithm.String()]
	if prf == nil {
		return nil, nil, unsupportedError(d.PRF.Algorithm.String())
	}
	key, err := pbkdf2.Key(prf, password.Reveal(), d.Salt, d.Iterations, size)
	if err != nil {
		return nil, nil, err
	}
	block, err := aes.NewCipher(key)
	return block, iv, err
}

func unmarshals(der []byte, into any) bool {
	_, err := asn1.Unmarshal(der, into)
	return err == nil
}

// utf16BE encodes a password the way that Java and PKCS12 do.
func utf16BE(password config.Secret) (out []byte) {
	for _, unit := range utf16.Encode([]rune(password.Reveal())) {
		out = binary.BigEndian.AppendUint16(out, unit)
	}
	return out
}
