#include "go_asm.h"
#include "textflag.h"

// A stored record:  offset u64 | total u32 | metadata length u32 | metadata | protocol data length u32 | value length u32 | value
// Its metadata:     marks | timestamp delta | key length | key | headers
// A Kafka record:   length | attributes | timestamp delta | offset delta | key length | key | value length | value | headers
//
// In both kernels R8 is the state, SI and DI point at the current record, and R10 and R11 are the last addresses at which one may end.
// A record is converted only if kernelSlack bytes follow it, which makes the first loads of the next one safe. DX is scratch.

#define BEGIN(dstSlack) \
	MOVQ r+0(FP), R8; \
	MOVQ dst_base+8(FP), DI; \
	MOVQ dst_len+16(FP), R11; \
	LEAQ -(dstSlack)(DI)(R11*1), R11; \
	MOVQ src_base+32(FP), SI; \
	MOVQ src_len+40(FP), R10; \
	LEAQ -const_kernelSlack(SI)(R10*1), R10

#define MOVE_64(from, to) \
	VMOVDQU (from)(DX*1), Y0; \
	VMOVDQU 32(from)(DX*1), Y1; \
	VMOVDQU Y0, (to)(DX*1); \
	VMOVDQU Y1, 32(to)(DX*1); \
	ADDQ    $64, DX

// COPY copies n bytes and up to 64 more, and advances to by n.
#define COPY(from, to, n, label) \
	XORL DX, DX; \
label: \
	MOVE_64(from, to); \
	CMPQ DX, n; \
	JB   label; \
	ADDQ n, to

#define COPY_PREFETCHING(from, to, n, label) \
	XORL       DX, DX; \
label: \
	PREFETCHT1 const_nextBlock(from)(DX*1); \
	MOVE_64(from, to); \
	CMPQ       DX, n; \
	JB         label; \
	ADDQ       n, to

// ADD_VARINT_LEN adds the bytes of n as a varint to sum.
#define ADD_VARINT_LEN(n, sum) \
	CMPQ n, $64; \
	SBBQ $-2, sum

// PUT_VARINT writes n at DI+skip, and advances DI past it.
#define PUT_VARINT(n, skip) \
	CMPQ    n, $64; \
	MOVWLZX (R9)(n*2), DX; \
	MOVW    DX, skip(DI); \
	SBBQ    $(-2-skip), DI

// UNZIGZAG decodes n in place.
#define UNZIGZAG(n) \
	SHRQ $1, n; \
	SBBQ DX, DX; \
	XORQ DX, n

#define RAISE(field, n) \
	CMPQ    n, field(R8); \
	CMOVQLT field(R8), n; \
	MOVQ    n, field(R8)

// func encodeVector(r *encodeRun, dst, src []byte) (written, read int)
TEXT ·encodeVector(SB), NOSPLIT, $0-72
	BEGIN(const_kernelSlack)
	MOVQ encodeRun_varints(R8), R9
	PCALIGN $32

	// AX is the offset delta, BX the length of the value, CX that of the metadata.
record:
	PREFETCHT1 const_nextBlock(SI)
	MOVBEL 8(SI), BX
	MOVBEL 12(SI), CX
	CMPQ   BX, $const_kernelRecordMax
	JA     done
	LEAQ   12(SI)(BX*1), R12
	CMPQ   R12, R10
	JA     done
	LEAQ   (DI)(BX*1), DX        // a Kafka record is smaller than the stored total
	CMPQ   DX, R11
	JA     done
	MOVBEQ (SI), AX
	SUBQ   encodeRun_base(R8), AX
	CMPQ   AX, encodeRun_span(R8)
	JAE    done
	LEAQ   12(CX), DX
	SUBQ   DX, BX
	JB     done
	MOVBEQ 16(SI)(CX*1), DX      // equal only without protocol data
	CMPQ   DX, BX
	JNE    done
	TESTL  CX, CX
	JNZ    marked

	LEAQ 4(BX), CX
	ADD_VARINT_LEN(AX, CX)
	ADD_VARINT_LEN(BX, CX)
	PUT_VARINT(CX, 0)
	MOVW $0, (DI)                // attributes, timestamp delta
	PUT_VARINT(AX, 2)
	MOVB $1, (DI)                // null key
	PUT_VARINT(BX, 1)
	ADDQ $24, SI
	COPY_PREFETCHING(SI, DI, BX, plainValue)
	MOVQ R12, SI
	MOVB $1, encodeRun_untimed(R8)

noHeaders:
	MOVB $0, (DI)
	INCQ DI

taken:
	MOVQ AX, encodeRun_lastDelta(R8)
	INCQ encodeRun_records(R8)
	JMP  record

	// R15 is the marks, R14 walks the metadata up to CX, and DX sums the record's length.
	// R13 is the timestamp delta as it is stored, R12 the length of the key.
marked:
	MOVBLZX 16(SI), R15
	TESTB   R15, encodeRun_refusedMarks(R8)
	JNZ     done
	LEAQ    17(SI), R14
	LEAQ    3(BX)(CX*1), DX      // an absent timestamp, key or list of headers takes a byte
	LEAQ    16(SI)(CX*1), CX
	ADD_VARINT_LEN(AX, DX)
	ADD_VARINT_LEN(BX, DX)
	XORL    R13, R13
	TESTB   $const_markTimestamp, R15
	JZ      key
	DECQ    DX
	MOVBLZX (R14), R13
	INCQ    R14
	TESTB   R13, R13
	JNS     key
	CMPB    (R14), $0
	JLE     done
	MOVWLZX -1(R14), R13
	INCQ    R14

key:
	TESTB   $const_markKey, R15
	JZ      headers
	MOVBQSX (R14), R12
	TESTQ   R12, R12
	JS      done
	LEAQ    1(R14)(R12*1), R14
	CMPQ    R12, $64             // from there on its length takes a second byte
	SBBQ    $0, DX

headers:
	TESTB $const_markHeaders, R15
	JNZ   someHeaders
	CMPQ  R14, CX
	JEQ   put
	JMP   done

someHeaders:
	DECQ DX
	CMPQ R14, CX
	JAE  done

put:
	PUT_VARINT(DX, 0)
	MOVB  $0, (DI)
	MOVW  R13, 1(DI)
	CMPL  R13, $128
	SBBQ  $-3, DI
	MOVL  R13, DX // AMD before Zen 3 emulates PEXT and PDEP slowly, so the kernels use neither.
	SHRL  $1, DX
	ANDL  $0x3f80, DX
	ANDL  $0x7f, R13
	ORL   DX, R13
	UNZIGZAG(R13)
	RAISE(encodeRun_maxDelta, R13)
	PUT_VARINT(AX, 0)
	TESTB $const_markKey, R15
	JNZ   putKey
	MOVB  $1, (DI)
	INCQ  DI

putValue:
	PUT_VARINT(BX, 0)
	LEAQ 8(CX), SI
	COPY_PREFETCHING(SI, DI, BX, markedValue)
	ADDQ BX, SI
	SUBQ R14, CX
	JZ   noHeaders
	COPY(R14, DI, CX, copyHeaders)
	JMP  taken

putKey:
	PUT_VARINT(R12, 0)
	MOVQ R14, R13
	SUBQ R12, R13
	COPY(R13, DI, R12, copyKey)
	JMP  putValue

done:
	SUBQ dst_base+8(FP), DI
	SUBQ src_base+32(FP), SI
	MOVQ DI, written+56(FP)
	MOVQ SI, read+64(FP)
	VZEROUPPER
	RET

// GET_UVARINT reads one or two bytes at R14 and advances R14 past them. A longer or padded number ends the run.
#define GET_UVARINT(n, label) \
	MOVBLZX (R14), n; \
	INCQ    R14; \
	TESTB   n, n; \
	JNS     label; \
	MOVBLSX (R14), DX; \
	TESTL   DX, DX; \
	JLE     done; \
	INCQ    R14; \
	SHLL    $7, DX; \
	LEAL    -128(n)(DX*1), n; \
label:

// GET_LENGTH is GET_UVARINT for a varint that must not be negative.
#define GET_LENGTH(n, label) \
	GET_UVARINT(n, label); \
	SHRL $1, n; \
	JC   done

// func decodeVector(r *decodeRun, dst, src []byte) (written, read int)
TEXT ·decodeVector(SB), NOSPLIT, $0-72
	BEGIN(2*const_kernelSlack)   // a record grows by less than kernelSlack
	MOVQ decodeRun_index(R8), R13
	PCALIGN $32

	// R13 is the record's index. R14 walks it up to R12, and R9 is the end of what was written of it.
record:
	MOVQ SI, R14
	GET_LENGTH(R12, length)
	ADDQ R14, R12
	CMPQ R12, R10
	JA   done
	MOVQ R12, DX
	SUBQ SI, DX
	CMPQ DX, decodeRun_sizeMax(R8)
	JGT  done
	ADDQ DI, DX
	CMPQ DX, R11
	JA   done

	INCQ R14                     // attributes are ignored
	GET_UVARINT(R15, timestamp)
	MOVQ R15, AX
	UNZIGZAG(AX)
	CMPQ AX, decodeRun_least(R8)
	JLT  done
	CMPQ AX, decodeRun_most(R8)
	JGT  done
	RAISE(decodeRun_maxDelta, AX) // if the run ends here, Go takes this record or refuses the batch

	MOVL  decodeRun_delta(R8), AX
	MOVL  AX, DX
	ORL   $0x80808080, DX // The carry then passes from one group of seven bits to the next.
	ADDL  $2, DX
	ANDL  $0x7f7f7f7f, DX
	MOVL  DX, decodeRun_delta(R8)
	ORL   decodeRun_deltaMarks(R8), AX
	XORL  (R14), AX
	TESTL AX, decodeRun_deltaMask(R8)
	JNZ   done
	ADDQ  decodeRun_deltaBytes(R8), R14

	// CX collects the marks.
	LEAQ 17(DI), R9
	XORL CX, CX
	ANDQ decodeRun_keepTime(R8), R15
	JZ   key
	MOVL $const_markTimestamp, CX
	MOVL R15, DX
	ANDL $0x3f80, DX
	LEAL 0x80(R15)(DX*1), DX
	CMPL R15, $128
	CMOVLCS R15, DX
	MOVW DX, (R9)
	SBBQ $-2, R9

key:
	CMPB (R14), $1
	JNE  someKey
	INCQ R14
	CMPB decodeRun_keyRequired(R8), $0
	JNE  done

	// BX bytes at R15.
value:
	GET_LENGTH(BX, valueLength)
	MOVQ R14, R15
	ADDQ BX, R14
	MOVQ R12, AX
	SUBQ R14, AX
	JBE  done
	CMPQ AX, $1
	JNE  headers
	CMPB (R14), $0
	JNE  done

put:
	MOVB   CX, 16(DI)
	CMPL   CX, $1                // no marks, no metadata
	SBBQ   $0, R9
	MOVQ   decodeRun_baseOffset(R8), AX
	ADDQ   R13, AX
	MOVBEQ AX, (DI)
	LEAQ   -16(R9), AX
	SUBQ   DI, AX
	MOVBEL AX, 12(DI)
	LEAL   12(AX)(BX*1), AX
	MOVBEL AX, 8(DI)
	MOVBEQ BX, (R9)              // no protocol data
	LEAQ   8(R9), DI
	COPY(R15, DI, BX, copyValue)
	MOVQ   R12, SI
	INCQ   R13
	CMPQ   R13, decodeRun_count(R8)
	JLT    record

done:
	MOVQ R13, decodeRun_index(R8)
	SUBQ dst_base+8(FP), DI
	SUBQ src_base+32(FP), SI
	MOVQ DI, written+56(FP)
	MOVQ SI, read+64(FP)
	VZEROUPPER
	RET

someKey:
	GET_LENGTH(AX, keyLength)
	CMPQ AX, $128
	JAE  done
	LEAQ (R14)(AX*1), BX
	CMPQ BX, R12
	JAE  done
	ORL  $const_markKey, CX
	MOVB AX, (R9)
	INCQ R9
	COPY(R14, R9, AX, copyKey)
	MOVQ BX, R14
	JMP  value

	// Headers are stored unchanged, and must end where the record ends. AX counts them down, with the marks spilled to memory.
headers:
	ORL   $const_markHeaders, CX
	MOVB  CX, 16(DI)
	COPY(R14, R9, AX, copyHeaders)
	GET_LENGTH(AX, headerCount)
	TESTL AX, AX
	JZ    done

header:
	GET_LENGTH(CX, nameLength)
	ADDQ CX, R14
	CMPQ R14, R12
	JAE  done
	GET_UVARINT(CX, headerLength)
	SHRL $1, CX
	JNC  headerValue
	JNZ  done                    // only -1 may be negative

headerValue:
	ADDQ    CX, R14
	CMPQ    R14, R12
	JA      done
	DECL    AX
	JNZ     header
	CMPQ    R14, R12
	JNE     done
	MOVBLZX 16(DI), CX
	JMP     put
