# The functions of the guests' vDSO, 128 bytes each. `vdso.rs` describes the three words of the clock that they read.
.pushsection .rodata.squall_guest_clock, "a"
.balign 128
.globl squall_guest_clock
squall_guest_clock:

# clock_gettime(clock, time). Clocks of CPU time, and any reading beyond the limit, become a real call.
.Lclock_gettime:
    cmp edi, 11
    ja 3f
    mov eax, 0x8f3              # the clocks 0, 1, 4 to 7 and 11
    bt eax, edi
    jnc 3f
    movabs rcx, 0x6f0000001000
    mov rax, [rcx]
    cmp rax, [rcx + 8]
    ja 3f
    add rax, 1000               # a reading takes a microsecond, so loops on the clock end
    mov [rcx], rax
    mov edx, 0x821              # the wall clocks 0, 5 and 11
    bt edx, edi
    jnc 2f
    add rax, [rcx + 16]
2:  xor edx, edx
    mov ecx, 1000000000
    div rcx
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret
3:  mov eax, 228
    syscall
    ret

# gettimeofday(time, zone)
.balign 128
    call .Lwall_clock
    test rdi, rdi
    jz 2f
    mov [rdi], r8
    xor edx, edx
    mov ecx, 1000
    div rcx
    mov [rdi + 8], rax
2:  test rsi, rsi
    jz 3f
    mov qword ptr [rsi], 0
3:  xor eax, eax
    ret

# time(time)
.balign 128
    call .Lwall_clock
    mov rax, r8
    test rdi, rdi
    jz 2f
    mov [rdi], rax
2:  ret

# Returns seconds in r8 and nanoseconds in rax.
.Lwall_clock:
    push rdi
    push rsi
    sub rsp, 16
    xor edi, edi
    mov rsi, rsp
    call .Lclock_gettime
    pop r8
    pop rax
    pop rsi
    pop rdi
    ret

# getcpu(core, node, unused). It makes the real call, which the tracer answers.
.balign 128
    mov eax, 309
    syscall
    ret

.balign 128
.popsection
