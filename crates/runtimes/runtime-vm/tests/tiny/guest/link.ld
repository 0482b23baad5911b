ENTRY(start32)
PHDRS
{
    note PT_NOTE FLAGS(4);
    all PT_LOAD FLAGS(7);
}
SECTIONS
{
    . = 0x200000;
    .note.pvh : { *(.note.pvh) } :all :note
    .text : { *(.text.start) *(.text*) } :all
    .rodata : { *(.rodata*) } :all
    .data : { *(.data*) } :all
    .bss : { *(.bss*) *(COMMON) } :all
    /DISCARD/ : { *(.note.gnu*) *(.comment) *(.eh_frame*) }
}
