#include "go_asm.h"
#include "textflag.h"

// CRC-32C by folding: Y0 to Y3 hold 128 bytes with the same remainder as all bytes read so far.

#define FACTOR(name) ·factors+name(SB)
#define SHIFT_BY(bytes) ·factors+(crcFactors_shifts+(bytes)/8)(SB)

// AHEAD is the distance of prefetches, which never fault.
#define AHEAD 4096

// FOLD moves sum forward by the distance of factor, adds next, and leaves the result in out.
#define FOLD(factor, sum, next, out) \
	VPCLMULQDQ $0x00, factor, sum, Y8; \
	VPCLMULQDQ $0x11, factor, sum, sum; \
	VPXOR      next, Y8, Y8; \
	VPXOR      Y8, sum, out

#define LOAD_128(p) \
	VMOVDQU 0(p), Y0; \
	VMOVDQU 32(p), Y1; \
	VMOVDQU 64(p), Y2; \
	VMOVDQU 96(p), Y3

#define FOLD_128(p) \
	FOLD(Y10, Y0, 0(p), Y0); \
	FOLD(Y10, Y1, 32(p), Y1); \
	FOLD(Y10, Y2, 64(p), Y2); \
	FOLD(Y10, Y3, 96(p), Y3)

#define LOAD_FACTORS \
	VBROADCASTI128 FACTOR(crcFactors_fold128), Y10; \
	VBROADCASTI128 FACTOR(crcFactors_fold96), Y11; \
	VBROADCASTI128 FACTOR(crcFactors_fold64), Y12; \
	VBROADCASTI128 FACTOR(crcFactors_fold32), Y13

// NARROW folds Y0 to Y2 into Y3.
#define NARROW \
	FOLD(Y11, Y0, Y3, Y3); \
	FOLD(Y12, Y1, Y3, Y3); \
	FOLD(Y13, Y2, Y3, Y3)

// REMAINDER sets crc to the remainder of Y3. It clobbers DX.
#define REMAINDER(crc) \
	XORL         crc, crc; \
	VEXTRACTI128 $1, Y3, X2; \
	VMOVQ        X3, DX; \
	CRC32Q       DX, crc; \
	VPEXTRQ      $1, X3, DX; \
	CRC32Q       DX, crc; \
	VMOVQ        X2, DX; \
	CRC32Q       DX, crc; \
	VPEXTRQ      $1, X2, DX; \
	CRC32Q       DX, crc

// PRODUCT sets out to crc times a factor from crcFactors.shifts. REDUCE makes a remainder of it, and clobbers DX.
#define PRODUCT(crc, factor, out) \
	VMOVD      crc, X8; \
	VMOVD      factor, X9; \
	VPCLMULQDQ $0, X8, X9, out

#define REDUCE(product, crc) \
	VMOVQ  product, DX; \
	XORL   crc, crc; \
	CRC32Q DX, crc

// SCALAR adds the n bytes at p to crc and advances p past them. The other arguments are labels.
#define SCALAR(p, n, crc, words, four, two, one, done) \
	SUBQ   $8, n; \
	JB     four; \
words: \
	CRC32Q (p), crc; \
	ADDQ   $8, p; \
	SUBQ   $8, n; \
	JAE    words; \
four: \
	TESTB  $4, n; \
	JZ     two; \
	CRC32L (p), crc; \
	ADDQ   $4, p; \
two: \
	TESTB  $2, n; \
	JZ     one; \
	CRC32W (p), crc; \
	ADDQ   $2, p; \
one: \
	TESTB  $1, n; \
	JZ     done; \
	CRC32B (p), crc; \
	INCQ   p; \
done:

#define STREAMS_8(at) \
	CRC32Q (2048+at)(DI), R8; \
	CRC32Q (2560+at)(DI), R9; \
	CRC32Q (3072+at)(DI), R10; \
	CRC32Q (3584+at)(DI), R11

// STREAMS_32 takes 32 bytes of each of the four streams, and prefetches a sixteenth of the next chunk.
#define STREAMS_32 \
	PREFETCHT0 0(BX); \
	STREAMS_8(0); \
	PREFETCHT0 64(BX); \
	STREAMS_8(8); \
	PREFETCHT0 128(BX); \
	STREAMS_8(16); \
	PREFETCHT0 192(BX); \
	STREAMS_8(24); \
	ADDQ       $32, DI; \
	ADDQ       $256, BX

// func crcVector(crc uint32, b []byte) uint32
TEXT ·crcVector(SB), NOSPLIT, $0-36
	MOVL crc+0(FP), AX
	MOVQ b_base+8(FP), SI
	MOVQ b_len+16(FP), CX
	CMPQ CX, $256
	JB   rest
	LOAD_FACTORS
	CMPQ CX, $4096
	JB   folded

	// The multiplier and the CRC32 unit each take 8 bytes a cycle, and work side by side: of a chunk of 4096 bytes the
	// first half is folded, and the second is four scalar streams.
chunk:
	MOVQ SI, DI
	LEAQ AHEAD(SI), BX
	LEAQ (2048-128)(SI), R12
	XORL R8, R8
	XORL R9, R9
	XORL R10, R10
	XORL R11, R11
	LOAD_128(SI)
	STREAMS_32

step:
	ADDQ $128, SI
	FOLD_128(SI)
	STREAMS_32
	CMPQ SI, R12
	JB   step

	NARROW
	REMAINDER(R12)
	PRODUCT(AX, SHIFT_BY(4096), X4)
	PRODUCT(R8, SHIFT_BY(1536), X5)
	PRODUCT(R9, SHIFT_BY(1024), X6)
	PRODUCT(R10, SHIFT_BY(512), X7)
	VPXOR X5, X4, X4
	VPXOR X7, X6, X6
	PRODUCT(R12, SHIFT_BY(2048), X5)
	VPXOR X6, X4, X4
	VPXOR X5, X4, X4
	REDUCE(X4, AX)
	XORL  R11, AX
	ADDQ  $(2048+128), SI
	SUBQ  $4096, CX
	CMPQ  CX, $4096
	JAE   chunk
	CMPQ  CX, $256
	JB    leave

folded:
	LOAD_128(SI)
	VMOVD AX, X4
	VPXOR Y4, Y0, Y0
	ADDQ  $128, SI
	SUBQ  $128, CX

fold:
	PREFETCHT0 AHEAD(SI)
	PREFETCHT0 (AHEAD+64)(SI)
	FOLD_128(SI)
	ADDQ       $128, SI
	SUBQ       $128, CX
	CMPQ       CX, $128
	JAE        fold
	NARROW
	REMAINDER(AX)

leave:
	VZEROUPPER

rest:
	SCALAR(SI, CX, AX, words, four, two, one, done)
	MOVL AX, ret+32(FP)
	RET

#define FOLD_NARROW(sum, at) \
	VPCLMULQDQ $0x00, X10, sum, X8; \
	VPCLMULQDQ $0x11, X10, sum, sum; \
	VPXOR      at(SI), X8, X8; \
	VPXOR      X8, sum, sum

// ADD_LANE adds the 16 bytes of a lane to the checksum in AX. It clobbers DX.
#define ADD_LANE(lane) \
	VMOVQ   lane, DX; \
	CRC32Q  DX, AX; \
	VPEXTRQ $1, lane, DX; \
	CRC32Q  DX, AX

// func crcNarrow(crc uint32, b []byte) uint32
TEXT ·crcNarrow(SB), NOSPLIT, $0-36
	MOVL    crc+0(FP), AX
	MOVQ    b_base+8(FP), SI
	MOVQ    b_len+16(FP), CX
	VMOVDQU FACTOR(crcFactors_fold64), X10
	VMOVD   AX, X0
	VPXOR   0(SI), X0, X0
	VMOVDQU 16(SI), X1
	VMOVDQU 32(SI), X2
	VMOVDQU 48(SI), X3
	JMP     next

fold:
	FOLD_NARROW(X0, 0)
	FOLD_NARROW(X1, 16)
	FOLD_NARROW(X2, 32)
	FOLD_NARROW(X3, 48)

next:
	PREFETCHT0 AHEAD(SI)
	ADDQ       $const_narrowBytes, SI
	SUBQ       $const_narrowBytes, CX
	JNZ        fold

	XORL AX, AX
	ADD_LANE(X0)
	ADD_LANE(X1)
	ADD_LANE(X2)
	ADD_LANE(X3)
	MOVL AX, ret+32(FP)
	RET

#define STORE_128(a, b, c, d) \
	VMOVDQU    a, 0(DI); \
	VMOVDQU    b, 32(DI); \
	VMOVDQU    c, 64(DI); \
	VMOVDQU    d, 96(DI); \
	PREFETCHT0 AHEAD(SI); \
	PREFETCHT0 (AHEAD+64)(SI); \
	ADDQ       $128, SI; \
	ADDQ       $128, DI; \
	SUBQ       $128, CX

// func copyVector(c *Copier, dstGap, srcGap []byte, n int)
TEXT ·copyVector(SB), NOSPLIT, $0-64
	MOVQ c+0(FP), R8
	MOVL Copier_dst(R8), R9
	MOVL Copier_src(R8), R10
	MOVQ dstGap_base+8(FP), DI
	MOVQ dstGap_len+16(FP), CX
	SCALAR(DI, CX, R9, dstWords, dstFour, dstTwo, dstOne, dstDone)
	MOVQ srcGap_base+32(FP), SI
	MOVQ srcGap_len+40(FP), CX
	SCALAR(SI, CX, R10, srcWords, srcFour, srcTwo, srcOne, srcDone)

	// Both checksums move over the run as if it were zeros. Its own remainder is added at the end.
	MOVQ n+56(FP), CX
	MOVQ CX, BX
	SHRQ $5, BX
	LEAQ SHIFT_BY(0), AX
	PRODUCT(R9, (AX)(BX*4), X4)
	PRODUCT(R10, (AX)(BX*4), X5)
	REDUCE(X4, R9)
	REDUCE(X5, R10)

	LOAD_FACTORS
	LOAD_128(SI)
	STORE_128(Y0, Y1, Y2, Y3)

fold:
	VMOVDQU 0(SI), Y4
	VMOVDQU 32(SI), Y5
	VMOVDQU 64(SI), Y6
	VMOVDQU 96(SI), Y7
	FOLD(Y10, Y0, Y4, Y0)
	FOLD(Y10, Y1, Y5, Y1)
	FOLD(Y10, Y2, Y6, Y2)
	FOLD(Y10, Y3, Y7, Y3)
	STORE_128(Y4, Y5, Y6, Y7)
	CMPQ    CX, $128
	JAE     fold
	NARROW
	PREFETCHT0 AHEAD(SI)
	PREFETCHT0 (AHEAD+64)(SI)

vector:
	CMPQ    CX, $32
	JB      tail
	VMOVDQU (SI), Y4
	VMOVDQU Y4, (DI)
	FOLD(Y13, Y3, Y4, Y3)
	ADDQ    $32, SI
	ADDQ    $32, DI
	SUBQ    $32, CX
	JMP     vector

tail:
	VMOVDQU -32(SI)(CX*1), Y4
	VMOVDQU Y4, -32(DI)(CX*1)
	REMAINDER(AX)
	XORL    AX, R9
	XORL    AX, R10
	MOVL    R9, Copier_dst(R8)
	MOVL    R10, Copier_src(R8)
	VZEROUPPER
	RET

// func multiplyVector(a, b uint32) uint32
TEXT ·multiplyVector(SB), NOSPLIT, $0-12
	MOVL   a+0(FP), AX
	MOVL   b+4(FP), BX
	PRODUCT(AX, BX, X0)
	VMOVQ  X0, DX
	SHLQ   $1, DX
	XORL   AX, AX
	CRC32L DX, AX
	SHRQ   $32, DX
	XORL   DX, AX
	MOVL   AX, ret+8(FP)
	RET

// func cpuidECX(leaf uint32) uint32
TEXT ·cpuidECX(SB), NOSPLIT, $0-12
	MOVL leaf+0(FP), AX
	XORL CX, CX
	CPUID
	MOVL CX, ret+8(FP)
	RET
