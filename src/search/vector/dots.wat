;; The dot products of one query with `count` rows. `bun scripts/assemble-wasm.ts` writes dots.wasm.
;;
;; The query has `width` signed 16-bit codes at address 0. The rows follow each other from `row` on, and each
;; has `width` signed 8-bit codes. `width` is a multiple of 16. The 32-bit results are stored from `out` on.
(module
  (memory (export "memory") 18)
  (func (export "dots") (param $row i32) (param $count i32) (param $width i32) (param $out i32)
    (local $query i32) (local $end i32) (local $sum v128)
    (loop $rows
      (local.set $sum (v128.const i32x4 0 0 0 0))
      (local.set $query (i32.const 0))
      (local.set $end (i32.add (local.get $row) (local.get $width)))
      (loop $codes
        (local.set $sum (i32x4.add (local.get $sum) (i32x4.add
          (i32x4.dot_i16x8_s (v128.load8x8_s (local.get $row)) (v128.load (local.get $query)))
          (i32x4.dot_i16x8_s (v128.load8x8_s offset=8 (local.get $row)) (v128.load offset=16 (local.get $query))))))
        (local.set $query (i32.add (local.get $query) (i32.const 32)))
        (local.set $row (i32.add (local.get $row) (i32.const 16)))
        (br_if $codes (i32.lt_u (local.get $row) (local.get $end))))
      (i32.store (local.get $out) (i32.add
        (i32.add (i32x4.extract_lane 0 (local.get $sum)) (i32x4.extract_lane 1 (local.get $sum)))
        (i32.add (i32x4.extract_lane 2 (local.get $sum)) (i32x4.extract_lane 3 (local.get $sum)))))
      (local.set $out (i32.add (local.get $out) (i32.const 4)))
      (br_if $rows (local.tee $count (i32.sub (local.get $count) (i32.const 1)))))))
