// The functions that glibc 2.34 lacks, and that libstdc++ and libgcc call if built on Debian 12.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <link.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

// glibc 2.36. One of the sources of std::random_device. Like glibc's, it cannot report a failure.
uint32_t arc4random(void)
{
    uint32_t value = 0;
    if (getentropy(&value, sizeof value) != 0) abort();
    return value;
}

struct search {
    uintptr_t address;
    void* unwind_table;
};

static int search_object(struct dl_phdr_info* object, size_t, void* data)
{
    struct search* search = data;
    bool is_found = false;
    search->unwind_table = nullptr;
    for (int i = 0; i < object->dlpi_phnum; ++i) {
        const ElfW(Phdr)* segment = &object->dlpi_phdr[i];
        const uintptr_t start = object->dlpi_addr + segment->p_vaddr;
        if (segment->p_type == PT_LOAD && search->address - start < segment->p_memsz)
            is_found = true;
        if (segment->p_type == PT_GNU_EH_FRAME) search->unwind_table = (void*)start;
    }
    return is_found;
}

// glibc 2.35. The unwinder calls it for each frame, and on amd64 and arm64 reads only this field.
int _dl_find_object(void* address, struct dl_find_object* result)
{
    struct search search = {.address = (uintptr_t)address};
    if (dl_iterate_phdr(search_object, &search) == 0 || search.unwind_table == nullptr) return -1;
    *result = (struct dl_find_object){.dlfo_eh_frame = search.unwind_table};
    return 0;
}
