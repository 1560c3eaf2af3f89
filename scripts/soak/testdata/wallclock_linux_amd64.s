#include "textflag.h"

// func wrapClock()
TEXT ·wrapClock(SB), NOSPLIT, $0-0
	MOVQ  runtime·vdsoClockgettimeSym(SB), AX
	TESTQ AX, AX
	JEQ   done // the runtime makes system calls instead, so jumps have no effect
	MOVQ  AX, ·kernelClock(SB)
	LEAQ  shiftedClock<>(SB), AX
	MOVQ  AX, runtime·vdsoClockgettimeSym(SB)

done:
	RET

// shiftedClock is clock_gettime with C's calling convention: DI is the clock, and SI points to the result.
TEXT shiftedClock<>(SB), NOSPLIT|NOFRAME, $0-0
	MOVQ  ·kernelClock(SB), AX
	TESTL DI, DI // CLOCK_REALTIME is 0
	JEQ   wall
	JMP   AX

wall:
	PUSHQ SI // this also aligns the stack for the call
	CALL  AX
	POPQ  SI
	MOVQ  ·shiftSeconds(SB), CX
	MOVQ  (CX), CX
	ADDQ  CX, (SI)
	RET
