//go:build !purego

#include "textflag.h"

// ROUNDKEY derives the round key at offset from the two before it (FIPS 197, 5.2). older is the first of those, and becomes
// the new key. word selects the result of AESKEYGENASSIST: 0xff with RotWord and rcon, 0xaa without.
#define ROUNDKEY(older, newer, rcon, word, offset) \
	AESKEYGENASSIST $rcon, newer, X2; \
	PSHUFD $word, X2, X2; \
	MOVO   older, X3; \
	PSLLO  $4, X3; \
	PXOR   X3, older; \
	MOVO   older, X3; \
	PSLLO  $8, X3; \
	PXOR   X3, older; \
	PXOR   X2, older; \
	MOVOU  older, offset(SP)

// BEGIN makes block the next counter, plus the first round key.
#define BEGIN(block) \
	MOVO  X8, block; \
	PXOR  X11, block; \
	PADDB X9, X8

// ROUND applies a round to eight blocks, which the processor overlaps.
#define ROUND(instruction, offset) \
	MOVOU offset(SP), X12; \
	instruction X12, X0; \
	instruction X12, X1; \
	instruction X12, X2; \
	instruction X12, X3; \
	instruction X12, X4; \
	instruction X12, X5; \
	instruction X12, X6; \
	instruction X12, X7

// ADD adds block, multiplied by the factor, to eight lanes of the hash.
#define ADD(block, offset) \
	MOVOU  offset(DI), X12; \
	PMULLW X10, block; \
	PADDW  X12, block; \
	MOVOU  block, offset(DI)

// func addVectorAESNI(h *Hash, e *[32]byte, factor uint16)
//
// The frame holds the round keys 1 to 14.
TEXT ·addVectorAESNI(SB), NOSPLIT, $224-18
	MOVQ  h+0(FP), DI
	MOVQ  e+8(FP), SI
	MOVOU (SI), X0
	MOVOU 16(SI), X1
	MOVO  X0, X11
	MOVOU X1, 0(SP)
	ROUNDKEY(X0, X1, 0x01, 0xff, 16)
	ROUNDKEY(X1, X0, 0x00, 0xaa, 32)
	ROUNDKEY(X0, X1, 0x02, 0xff, 48)
	ROUNDKEY(X1, X0, 0x00, 0xaa, 64)
	ROUNDKEY(X0, X1, 0x04, 0xff, 80)
	ROUNDKEY(X1, X0, 0x00, 0xaa, 96)
	ROUNDKEY(X0, X1, 0x08, 0xff, 112)
	ROUNDKEY(X1, X0, 0x00, 0xaa, 128)
	ROUNDKEY(X0, X1, 0x10, 0xff, 144)
	ROUNDKEY(X1, X0, 0x00, 0xaa, 160)
	ROUNDKEY(X0, X1, 0x20, 0xff, 176)
	ROUNDKEY(X1, X0, 0x00, 0xaa, 192)
	ROUNDKEY(X0, X1, 0x40, 0xff, 208)

	// X8 is the counter and X9 its step. The counter is big-endian and stays below 256, so only its last byte changes.
	PXOR  X8, X8
	MOVL  $1, AX
	MOVQ  AX, X9
	PSLLO $15, X9

	// X10 has the factor in each lane.
	MOVWLZX factor+16(FP), AX
	MOVQ    AX, X10
	PSHUFLW $0, X10, X10
	PSHUFD  $0, X10, X10

	MOVL $16, CX // 2048 bytes, 128 at a time

blocks:
	BEGIN(X0)
	BEGIN(X1)
	BEGIN(X2)
	BEGIN(X3)
	BEGIN(X4)
	BEGIN(X5)
	BEGIN(X6)
	BEGIN(X7)
	ROUND(AESENC, 0)
	ROUND(AESENC, 16)
	ROUND(AESENC, 32)
	ROUND(AESENC, 48)
	ROUND(AESENC, 64)
	ROUND(AESENC, 80)
	ROUND(AESENC, 96)
	ROUND(AESENC, 112)
	ROUND(AESENC, 128)
	ROUND(AESENC, 144)
	ROUND(AESENC, 160)
	ROUND(AESENC, 176)
	ROUND(AESENC, 192)
	ROUND(AESENCLAST, 208)
	ADD(X0, 0)
	ADD(X1, 16)
	ADD(X2, 32)
	ADD(X3, 48)
	ADD(X4, 64)
	ADD(X5, 80)
	ADD(X6, 96)
	ADD(X7, 112)
	ADDQ $128, DI
	DECL CX
	JNZ  blocks
	RET
