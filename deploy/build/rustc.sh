#!/bin/sh
# Cargo calls rustc through this for our own crates, to say what no profile can. A release build passes unchanged.
case " $* " in
*" --test "*)
    # Unit tests compile their whole crate a second time, and optimising it again takes minutes to save seconds.
    # With fewer units than modules, rustc merges them by size, so a function that grows can regroup and recompile most.
    exec "$@" -C opt-level=0 -C codegen-units=4096
    ;;
*" opt-level=2 "*" debug-assertions=on "*)
    case " $* " in
    # The profile `night` keeps LLVM's full pipeline.
    *" linker-plugin-lto "* | *" lto=thin "*) ;;
    *)
        # Inlining and its clean-up give most of the speed of LLVM's full pipeline in half of its time. Level 1 is no
        # substitute: it reuses generic functions from unoptimised crates, which halves the speed of the simulation.
        clean=sroa,early-cse,simplifycfg
        set -- "$@" -C no-prepopulate-passes -C llvm-args=-fast-isel \
            -C "passes=function($clean),cgscc(inline,function($clean,memcpyopt)),globaldce"
        # Optimising across units would undo incremental compilation. In the profile, this setting would make the hashes
        # of dependencies depend on which targets are selected.
        set -- "$@" -C lto=off
        ;;
    esac
    # Our debug assertions stay. Those inside the standard library go, because the short pipeline cannot fold them.
    exec "$@" -C debug-assertions=off -C overflow-checks=on --cfg debug_assertions --allow explicit_builtin_cfgs_in_flags
    ;;
esac
exec "$@"
